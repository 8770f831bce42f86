import { noDigest } from '../../../src/base/key-digest.ts';
import { callName } from '../../../src/cluster/calls/call-names.ts';
import type { Notification, Query, TrunkVerdict } from '../../../src/cluster/messages/index.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { hash64 } from '../../../src/protocol/sip/index.ts';

/*
 * Notifications and queries, each with the bytes of a batch that holds only its frame, as released peers write them.
 * Released peers depend on them, so never change a row to match the current code. Add rows for whatever is new.
 */

// Peers must also agree on these hashes, so the rows compute them with the current code.
const digest = digestOf('room-7');
const call = callName('call-1@client');
const transaction = `i${hash64('t')}`;
const reporter = hash64('a');
const branch = '0123456789abcdefghijkl';
const instance = 'b';
const assignment = { instance, keyDigest: digest };
const run = `i${branch}`;
const claim = { instance: 'a', keyDigest: noDigest };
const sinceMs = 1_797_000_000_123;

export const notifications: readonly (readonly [Notification, hex: string])[] = [
  [
    { kind: 'directory-entry', transaction, assignment },
    '0a2f522d0a0e69736531706d6966683167757136121b0a016212164d3370596f7066314f5f385541656f765f6765693041',
  ],
  [
    { kind: 'invite-responded', branch },
    '0a1f521d0a017912180a16303132333435363738396162636465666768696a6b6c',
  ],
  [
    { kind: 'hold', reporter, digest, instance, state: 'moving', sinceMs },
    '0a3852360a206f6d4d3370596f7066314f5f385541656f765f67656930416d786a336569363312120a0162120d716d33346c38373431676b696f',
  ],
  [{ kind: 'web-unreachable', peer: 'b' }, '0a0a52080a017512030a0162'],
  [
    { kind: 'history-row', process: 'b', row: [180000000, 23, 10, 1, 9, 100] },
    '0a1c521a0a0b68327a363077302c6e2c61120b0a01621206312c392c3273',
  ],
  [{ kind: 'page-closed', peer: 'b', flow: 'w1-42' }, '0a0f520d0a067077312d343212030a0162'],
  [{ kind: 'cancel-missed', leg: 'iaujth1sb9ta8' }, '0a1252100a0e6d6961756a7468317362397461381200'],
  [
    { kind: 'request-ended', request: '0123456789abc', instance },
    '0a1752150a0e623031323334353637383961626312030a0162',
  ],
  [{ kind: 'server-adopted', instance }, '0a0b52090a026f6112030a0162'],
  [
    { kind: 'gateway-health', trunk: hash64('carrier'), address: '203.0.113.5:5060', isUp: true },
    '0a2a52280a0e67386131377463656e346765666512160a103230332e302e3131332e353a3530363012027570',
  ],
  [
    { kind: 'gateway-health', trunk: hash64('carrier'), address: '203.0.113.5:5060', isUp: false },
    '0a2c522a0a0e67386131377463656e346765666512180a103230332e302e3131332e353a353036301204646f776e',
  ],
  [
    { kind: 'invite-diverted', transaction, call, instance, peer: reporter },
    '0a3452320a1c7635696e7262396b39326b636c7369736531706d696668316775713612120a0162120d716d33346c38373431676b696f',
  ],
  [
    { kind: 'invite-conflict', transaction, instance },
    '0a1852160a0f7869736531706d696668316775713612030a0162',
  ],
  [
    { kind: 'detour', peer: 'c', via: reporter },
    '0a1952170a016412120a0163120d716d33346c38373431676b696f',
  ],
  [
    {
      kind: 'window-gate',
      instance,
      gate: { size: Infinity, fullness: 0, hotKeys: [], isRejectingAll: false },
    },
    '0a0d520b0a047130303012030a0162',
  ],
  [
    {
      kind: 'window-gate',
      instance,
      gate: { size: 40, fullness: 1, hotKeys: [], isRejectingAll: false },
    },
    '0a0e520c0a05713130313412030a0162',
  ],
  [
    {
      kind: 'window-gate',
      instance,
      gate: { size: 40, fullness: 2, hotKeys: ['M3pY'], isRejectingAll: false },
    },
    '0a1452120a05713230313412090a016212044d337059',
  ],
  [
    {
      kind: 'window-gate',
      instance,
      gate: { size: 40, fullness: 3, hotKeys: ['M3pY', 'a-_9'], isRejectingAll: false },
    },
    '0a1852160a057133303134120d0a016212084d337059612d5f39',
  ],
  [
    {
      kind: 'window-gate',
      instance,
      gate: { size: 1, fullness: 4, hotKeys: [], isRejectingAll: true },
    },
    '0a0d520b0a047134313112030a0162',
  ],
  [
    {
      kind: 'window-gate',
      instance,
      gate: { size: 1, fullness: 4, hotKeys: [], isRejectingAll: false, isBurst: true },
    },
    '0a0d520b0a047134323112030a0162',
  ],
  [
    { kind: 'window-report', instance, event: { type: 'late', usualMs: 0 } },
    '0a0e520c0a05716c302d3112030a0162',
  ],
  [
    { kind: 'window-report', instance, event: { type: 'late', usualMs: 250 } },
    '0a0f520d0a06716c302d367a12030a0162',
  ],
  [
    { kind: 'window-report', instance, event: { type: 'late', usualMs: Infinity } },
    '0a0e520c0a05716c302d3012030a0162',
  ],
  [
    { kind: 'window-report', instance, event: { type: 'turned-away', count: 70 } },
    '0a0f520d0a067174302d317912030a0162',
  ],
  [
    { kind: 'window-report', instance, event: { type: 'sent', id: 123_456, key: 'M3pY' } },
    '0a1752150a087169326e39632d3012090a016212044d337059',
  ],
  [
    { kind: 'window-report', instance, event: { type: 'sent', id: 123_456, key: '' } },
    '0a11520f0a087169326e39632d3012030a0162',
  ],
  [
    { kind: 'window-report', instance, event: { type: 'sent', id: -123_456, key: undefined } },
    '0a1452120a0b7173317a31316570732d3012030a0162',
  ],
  [
    {
      kind: 'window-report',
      instance,
      event: { type: 'responded', id: -123_456, isPrompt: true, outcome: 'pending' },
    },
    '0a1452120a0b7170317a31316570732d3112030a0162',
  ],
  [
    {
      kind: 'window-report',
      instance,
      event: { type: 'responded', id: -123_456, isPrompt: false, outcome: 'pending' },
    },
    '0a1452120a0b7170317a31316570732d3012030a0162',
  ],
  [
    {
      kind: 'window-report',
      instance,
      event: { type: 'responded', id: -123_456, isPrompt: false, outcome: 'accepted' },
    },
    '0a1452120a0b7161317a31316570732d3012030a0162',
  ],
  [
    {
      kind: 'window-report',
      instance,
      event: { type: 'responded', id: -123_456, isPrompt: true, outcome: 'rejected' },
    },
    '0a1452120a0b7172317a31316570732d3112030a0162',
  ],
  [
    { kind: 'script-ruling', name: run, entry: claim },
    '0a21521f0a187a69303132333435363738396162636465666768696a6b6c12030a0161',
  ],
  [
    { kind: 'script-ruling', name: run, entry: { ...claim, detail: '["p",{"pool":"blue"}]' } },
    '0a3852360a187a69303132333435363738396162636465666768696a6b6c121a0a01611a155b2270222c7b22706f6f6c223a22626c7565227d5d',
  ],
];

/** Each query has the ID 1. */
export const queries: readonly (readonly [Query, hex: string])[] = [
  [
    { kind: 'find-transaction', transaction, proposed: undefined },
    '0a145a120801120e69736531706d6966683167757136',
  ],
  [
    { kind: 'find-transaction', transaction, proposed: assignment },
    '0a315a2f0801120e69736531706d69666831677571361a1b0a016212164d3370596f7066314f5f385541656f765f6765693041',
  ],
  [{ kind: 'find-call', call }, '0a145a120801120e6335696e7262396b39326b636c73'],
  [{ kind: 'find-key', digest }, '0a1d5a1b080112176b4d3370596f7066314f5f385541656f765f6765693041'],
  [
    { kind: 'find-relayed', digest, instance: 'b' },
    '0a225a2008011217724d3370596f7066314f5f385541656f765f67656930411a030a0162',
  ],
  [
    { kind: 'move-key', digest, instance: 'b', to: 'c', call, isSilent: false },
    '0a345a3208011211673035696e7262396b39326b636c7320631a1b0a016212164d3370596f7066314f5f385541656f765f6765693041',
  ],
  [
    { kind: 'move-key', digest, instance: 'b', to: 'c', call, isSilent: true },
    '0a345a3208011211673135696e7262396b39326b636c7320631a1b0a016212164d3370596f7066314f5f385541656f765f6765693041',
  ],
  [
    { kind: 'move-key', digest, instance: 'b', to: 'c', call, isSilent: false, home: 'c' },
    '0a365a3408011213673035696e7262396b39326b636c73206320631a1b0a016212164d3370596f7066314f5f385541656f765f6765693041',
  ],
  [
    { kind: 'find-use', digest, instance: 'b' },
    '0a225a2008011217754d3370596f7066314f5f385541656f765f67656930411a030a0162',
  ],
  [
    {
      kind: 'admit-trunk-call',
      trunk: 'acme',
      direction: 'incoming',
      call,
      invite: '0123456789abc',
      hasWaited: false,
    },
    '0a2b5a290801121d6c693035696e7262396b39326b636c73303132333435363738396162631a060a0461636d65',
  ],
  [
    {
      kind: 'admit-trunk-call',
      trunk: 'acme',
      direction: 'outgoing',
      call,
      invite: '0123456789abc',
      hasWaited: true,
    },
    '0a2b5a290801121d6c6f3135696e7262396b39326b636c73303132333435363738396162631a060a0461636d65',
  ],
  [
    {
      kind: 'admit-trunk-call',
      trunk: 'acme',
      direction: 'incoming',
      call,
      invite: '0123456789abc',
      hasWaited: true,
      mayUseExtra: true,
    },
    '0a2b5a290801121d6c693335696e7262396b39326b636c73303132333435363738396162631a060a0461636d65',
  ],
  [
    { kind: 'find-sent-by', instance, test: '0123456789abc' },
    '0a195a170801120e76303132333435363738396162631a030a0162',
  ],
  [
    { kind: 'find-invite', call: '0123456789abc', invite: 'defghijklmnop' },
    '0a215a1f0801121b6a303132333435363738396162636465666768696a6b6c6d6e6f70',
  ],
  [
    { kind: 'find-dialog', call: '0123456789abc', dialog: 'defghijklmnop' },
    '0a215a1f0801121b65303132333435363738396162636465666768696a6b6c6d6e6f70',
  ],
  [
    { kind: 'begin-request', request: '0123456789abc', instance, epoch: 1_800_000_000 },
    '0a255a230801120e62303132333435363738396162631a0f0a0162120a31383030303030303030',
  ],
  [{ kind: 'read-clock' }, '0a075a050801120177'],
  [{ kind: 'find-offer', offer: '0123456789abc' }, '0a145a120801120e6f30313233343536373839616263'],
  [
    { kind: 'find-primary', digest, unreachable: undefined },
    '0a1d5a1b08011217684d3370596f7066314f5f385541656f765f6765693041',
  ],
  [
    { kind: 'find-primary', digest, unreachable: instance },
    '0a3a5a3808011217684d3370596f7066314f5f385541656f765f67656930411a1b0a016212164d3370596f7066314f5f385541656f765f6765693041',
  ],
  [
    { kind: 'find-issuer', digest },
    '0a1d5a1b08011217734d3370596f7066314f5f385541656f765f6765693041',
  ],
  [
    { kind: 'find-detour', from: reporter, to: 'c' },
    '0a1b5a1908011201641a120a0163120d716d33346c38373431676b696f',
  ],
  [
    { kind: 'cancel-forwarded', branch },
    '0a1d5a1b0801121778303132333435363738396162636465666768696a6b6c',
  ],
  [
    { kind: 'find-response', branch },
    '0a1d5a1b0801121779303132333435363738396162636465666768696a6b6c',
  ],
  [
    { kind: 'claim-forwarded', branch, peer: 'a' },
    '0a225a200801121778303132333435363738396162636465666768696a6b6c1a030a0161',
  ],
  [
    { kind: 'claim-script', name: run, peer: 'a' },
    '0a245a22080112197a6369303132333435363738396162636465666768696a6b6c1a030a0161',
  ],
  [
    { kind: 'find-ruling', name: run, peer: 'a', purpose: 'cancel' },
    '0a2c5a2a080112197a6669303132333435363738396162636465666768696a6b6c1a0b0a0161120663616e63656c',
  ],
  [
    { kind: 'find-ruling', name: run, peer: 'a', purpose: 'ack' },
    '0a295a27080112197a6669303132333435363738396162636465666768696a6b6c1a080a0161120361636b',
  ],
  [
    { kind: 'find-ruling', name: run, peer: 'a', purpose: 'rival' },
    '0a2b5a29080112197a6669303132333435363738396162636465666768696a6b6c1a0a0a01611205726976616c',
  ],
  [
    { kind: 'find-ruling', name: run, peer: 'a', purpose: 'relay' },
    '0a2b5a29080112197a6669303132333435363738396162636465666768696a6b6c1a0a0a0161120572656c6179',
  ],
  [
    { kind: 'call-moved', transaction, call, assignment },
    '0a3f5a3d0801121c6d35696e7262396b39326b636c7369736531706d69666831677571361a1b0a016212164d3370596f7066314f5f385541656f765f6765693041',
  ],
];

/** The answers to `admit-trunk-call`, as released peers write them. Each has the ID 1. */
export const trunkVerdicts: readonly (readonly [TrunkVerdict, hex: string])[] = [
  [{ delayMs: 0 }, '0a1362110801120d0a0861646d6974746564120130'],
  [{ delayMs: 250 }, '0a1562130801120f0a0861646d69747465641203323530'],
  ['recheck', '0a0f620d080112090a077265636865636b'],
  ['callsMax', '0a10620e0801120a0a0863616c6c734d6178'],
  ['callsPerSecond', '0a166214080112100a0e63616c6c735065725365636f6e64'],
];
