import type { KeyDigest } from '../../base/key-digest.ts';
import type { Assignment } from '../../sip/index.ts';
import { featureLevels } from '../features.ts';
import type { CallEvent, HoldAnnouncement, Notification } from './messages.ts';
import { everyLevel, fields, MessageTable, type TextFields } from './table.ts';
import { windowGate, windowReport } from './window-rows.ts';

const eventLetters = { began: 'b', answered: 'a', rejected: 'r', ended: 'e' } as const;
const eventTypes = Object.keys(eventLetters) as readonly CallEvent['type'][];

const holdLetters = {
  calls: 'c',
  connections: 'o',
  yielding: 'y',
  'calls-ended': 'C',
  'connections-ended': 'O',
  moving: 'm',
} as const;
const holdStates = Object.keys(holdLetters) as readonly HoldAnnouncement['state'][];

const digestAndTime = /^([\w-]{22})([0-9a-z]{1,9})$/;
const hash = /^[0-9a-v]{13}$/;

/** The row of each kind of notification. */
export const notificationTable = new MessageTable<Notification, Assignment>({
  // The directory also gets the frames of unknown kinds, and counts them as malformed.
  'directory-entry': {
    prefix: '',
    level: everyLevel,
    encode: (entry) => entry,
    decode: (transaction, assignment) => ({ kind: 'directory-entry', transaction, assignment }),
  },
  lease: {
    prefix: 'k',
    level: featureLevels.leases,
    malformedCounter: 'claims',
    encode: ({ digest, instance, sinceMs }) =>
      fields(digest + Math.round(sinceMs).toString(36), instance, digest),
    decode(text, { instance }) {
      const [, digest, since = ''] = digestAndTime.exec(text) ?? [];
      if (digest === undefined) return undefined;
      return { kind: 'lease', digest: digest as KeyDigest, instance, sinceMs: parseInt(since, 36) };
    },
  },
  hold: {
    prefix: 'o',
    level: featureLevels.holds,
    malformedCounter: 'claims',
    encode: ({ state, digest, sinceMs, instance, reporter }) =>
      fields(holdLetters[state] + digest + sinceMs.toString(36), instance, reporter),
    decode(text, { instance, keyDigest: reporter }) {
      const state = holdStates.find((each) => text.startsWith(holdLetters[each]));
      const [, digest, since = ''] = digestAndTime.exec(text.slice(1)) ?? [];
      if (state === undefined || digest === undefined) return undefined;
      return {
        kind: 'hold',
        reporter,
        digest: digest as KeyDigest,
        instance,
        state,
        sinceMs: parseInt(since, 36),
      };
    },
  },
  'holds-reset': {
    prefix: 'or',
    level: featureLevels.holds,
    malformedCounter: 'claims',
    encode: ({ reporter }) => fields('', reporter, reporter),
    decode: (text, { keyDigest: reporter }) =>
      text === '' ? { kind: 'holds-reset', reporter } : undefined,
  },
  'keyed-call': {
    prefix: 'oj',
    level: featureLevels.holds,
    malformedCounter: 'claims',
    encode: ({ call, invite, instance, digest }) => fields(call + invite, instance, digest),
    decode(text, { instance, keyDigest: digest }) {
      const [, call, invite = ''] = /^([0-9a-v]{13})([0-9a-v]{13})?$/.exec(text) ?? [];
      if (call === undefined) return undefined;
      return { kind: 'keyed-call', instance, call, invite, digest };
    },
  },
  registration: {
    prefix: 'og',
    level: featureLevels.restarts,
    malformedCounter: 'claims',
    encode: ({ digest, atMs, instance, expiresSeconds, soleClient }) =>
      fields(digest + atMs.toString(36), instance, `${expiresSeconds}.${soleClient}`),
    decode(text, { instance, keyDigest: bindings }) {
      const [, digest, at = ''] = digestAndTime.exec(text) ?? [];
      const [, seconds, soleClient = ''] = /^(\d{1,7})\.([0-9a-v]{13})?$/.exec(bindings) ?? [];
      if (digest === undefined || seconds === undefined) return undefined;
      const times = { atMs: parseInt(at, 36), expiresSeconds: Number(seconds) };
      return { kind: 'registration', digest: digest as KeyDigest, instance, soleClient, ...times };
    },
  },
  'server-adopted': {
    prefix: 'oa',
    level: featureLevels.restarts,
    malformedCounter: 'claims',
    encode: ({ instance }) => fields('', instance, ''),
    decode: (text, { instance }) =>
      text === '' ? { kind: 'server-adopted', instance } : undefined,
  },
  'web-unreachable': {
    prefix: 'u',
    level: featureLevels.webHandover,
    encode: ({ peer }) => fields('', peer, ''),
    decode: (text, { instance: peer }) =>
      text === '' ? { kind: 'web-unreachable', peer } : undefined,
  },
  'dialog-ended': {
    prefix: 'e',
    level: featureLevels.workers,
    encode: ({ call, instance, dialog }) => fields(call, instance, dialog),
    decode: (call, { instance, keyDigest: dialog }) => ({
      kind: 'dialog-ended',
      instance,
      call,
      dialog,
    }),
  },
  'call-count': {
    prefix: 'l',
    level: featureLevels.callCounts,
    malformedCounter: 'census',
    encode: ({ reporter, instance, calls }) => fields(reporter, instance, String(calls)),
    decode(reporter, { instance, keyDigest: calls }) {
      if (!hash.test(reporter) || !/^[0-9]{1,9}$/.test(calls)) return undefined;
      return { kind: 'call-count', reporter, instance, calls: Number(calls) };
    },
  },
  'call-event': {
    prefix: 's',
    level: featureLevels.callCounts,
    malformedCounter: 'census',
    encode: ({ instance, event }) =>
      fields(eventLetters[event.type] + event.call, instance, event.invite),
    decode(text, { instance, keyDigest: invite }) {
      const type = eventTypes.find((each) => text.startsWith(eventLetters[each]));
      const call = text.slice(1);
      if (type === undefined || !hash.test(call)) return undefined;
      return { kind: 'call-event', instance, event: { type, call, invite } };
    },
  },
  // Only the worker processes of one peer exchange this, and they need it even while another peer is older.
  'gateway-health': {
    prefix: 'g',
    level: everyLevel,
    encode: ({ trunk, address, isUp }) => fields(trunk, address, isUp ? 'up' : 'down'),
    decode(trunk, { instance: address, keyDigest: state }) {
      return { kind: 'gateway-health', trunk, address, isUp: state === 'up' };
    },
  },
  'registered-flow': {
    prefix: 'w',
    level: featureLevels.registrations,
    encode: ({ client, peer, flow }) => fields(client, peer, flow),
    decode: (client, { instance: peer, keyDigest: flow }) => ({
      kind: 'registered-flow',
      client,
      peer,
      flow,
    }),
  },
  'issuer-entry': {
    prefix: 'j',
    level: featureLevels.issuerReplicas,
    encode: ({ digest, instance, isUsed, hasMoved }) =>
      fields(digest, instance, `${isUsed ? 'u' : 'n'}${hasMoved ? 'm' : ''}`),
    decode(digest, { instance, keyDigest: letters }: TextFields) {
      const flags = { isUsed: letters.includes('u'), hasMoved: letters.includes('m') };
      return { kind: 'issuer-entry', digest: digest as KeyDigest, instance, ...flags };
    },
  },
  'invite-diverted': {
    prefix: 'v',
    level: featureLevels.slowLinks,
    encode: ({ call, transaction, instance, peer }) => fields(call + transaction, instance, peer),
    decode(text, { instance, keyDigest: peer }) {
      if (!/^[0-9a-v]{13}i[0-9a-v]{13}$/.test(text)) return undefined;
      const [call, transaction] = [text.slice(0, 13), text.slice(13)];
      return { kind: 'invite-diverted', call, transaction, instance, peer };
    },
  },
  // This is a reply to `invite-diverted`, so its receiver knows it.
  'invite-conflict': {
    prefix: 'x',
    level: everyLevel,
    encode: ({ transaction, instance }) => fields(transaction, instance, ''),
    decode: (transaction, { instance }) => ({ kind: 'invite-conflict', transaction, instance }),
  },
  'invite-responded': {
    prefix: 'y',
    level: featureLevels.sharedTransactions,
    encode: ({ branch }) => fields('', branch, ''),
    decode: (_text, { instance: branch }) => ({ kind: 'invite-responded', branch }),
  },
  // This completes the answer to `find-detour`, whose sender has already checked the level.
  detour: {
    prefix: 'd',
    level: everyLevel,
    encode: ({ peer, via }) => fields('', peer, via),
    decode: (text, { instance: peer, keyDigest: via }) =>
      text === '' ? { kind: 'detour', peer, via } : undefined,
  },
  'window-gate': windowGate,
  'window-report': windowReport,
});
