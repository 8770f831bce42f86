import assert from 'node:assert/strict';
import type { Party } from '../../scenarios/rig/deployment.ts';
import type { Exchange } from '../../scenarios/rig/journal.ts';
import type { Browser, Conversation, PlacedCall, Rig, Target } from '../../scenarios/rig/rig.ts';
import { StrictAgent } from '../../sim/site/strict-agent.ts';
import type { Traffic } from './card.ts';

/* What callers, servers and browsers attempt during a fault, and how each attempt is judged. */

export type Result = 'served' | 'moved' | 'lost';

/** The parties and the moment of one attempt. */
export interface Stage {
  readonly rig: Rig;
  readonly phone: Party;
  readonly server: Party;
  /** A routing key that leads to `server`, and that no other attempt uses. */
  readonly key: string;
  /** The first call of a conference at `server`. */
  readonly conference: Conversation;
  readonly atMs: number;
}

/** Makes an attempt, and returns a function that gives its result as soon as there is one. */
export type Attempt = () => () => Result | undefined;

/** The time after which a carrier tries its second site if the first one has not responded at all. */
const carrierPatienceMs = 4_000;
const loginsMax = 100;

/** Each function prepares its attempt before the fault. */
export const attempts: Record<Traffic, (stage: Stage) => Attempt | Promise<Attempt>> = {
  'free-key': ({ rig, phone, key }) => newCall(rig, phone, rig.addressOf(key)),

  'used-key':
    ({ rig, phone, server, conference }) =>
    () => {
      const { call } = rig.dial(phone, conference.target);
      const isAtHome = (): boolean =>
        !hasCrashed(conference) && call.response!.tag('to')!.startsWith(server.agent.name);
      return () => (call.status === 200 && !isAtHome() ? 'moved' : resultOf(call.status));
    },

  emergency: ({ rig, phone, key }) =>
    newCall(rig, phone, { ...rig.addressOf('112'), to: rig.addressOf(key).uri }),

  'second-site':
    ({ rig, phone, key, atMs }) =>
    () => {
      const placed = rig.dial(phone, rig.addressOf(key));
      const { responses } = inviteOf(rig, placed);
      return () => {
        const { status } = placed.call;
        if (status !== undefined) return status === 200 ? 'served' : 'moved';
        return responses.length === 0 && rig.deployment.nowMs >= atMs + carrierPatienceMs
          ? 'moved'
          : undefined;
      };
    },

  /** The callee answers. */
  ringing({ rig, phone, key, atMs }) {
    const behaviour = (): { ringMs: number } => ({ ringMs: atMs - rig.deployment.nowMs });
    const { call } = rig.dial(phone, rig.inside({ behaviour }, key));
    return () => () => resultOf(call.status);
  },

  /** The caller hangs up. */
  async answered(stage) {
    const { caller } = await conversation(stage);
    return () => {
      caller.hangUp();
      return () => resultOf(caller.byeStatus);
    };
  },

  async 'server-bye'(stage) {
    const { caller, callee } = await conversation(stage);
    const { agent } = stage.server;
    assert.ok(agent instanceof StrictAgent);
    return () => {
      agent.run(() => callee.hangUp());
      return () => (caller.state === 'ended' ? 'served' : undefined);
    };
  },

  register:
    ({ rig, phone, key }) =>
    () => {
      const request = rig.sendRegister(phone, rig.addressOf(key));
      return () => resultOf(request.status);
    },

  async web(stage) {
    const browser = await logIn(stage);
    return () => {
      let result: Result | undefined;
      void browser.visit('/page').then((instance) => {
        if (instance === undefined) result = 'lost';
        else
          result =
            instance === stage.server.name && !hasCrashed(stage.conference) ? 'served' : 'moved';
      });
      return () => result;
    };
  },
};

/** A server that has restarted has lost its conferences and web sessions. */
function hasCrashed({ callee }: Conversation): boolean {
  return callee.endedBy === 'crash';
}

function resultOf(status: number | undefined): Result | undefined {
  if (status === undefined) return undefined;
  return status === 200 ? 'served' : 'lost';
}

function newCall(rig: Rig, phone: Party, target: Target): Attempt {
  return () => {
    const { call } = rig.dial(phone, target);
    return () => resultOf(call.status);
  };
}

function inviteOf({ journal }: Rig, { call }: PlacedCall): Exchange {
  return journal.exchanges.findLast(({ callId }) => callId === call.callId)!;
}

async function conversation({ rig, phone, key }: Stage): Promise<Conversation> {
  return (await rig.establish([rig.dial(phone, rig.addressOf(key))]))[0]!;
}

async function logIn({ rig, server }: Stage): Promise<Browser> {
  for (let count = 0; count < loginsMax; count++) {
    const browser = rig.browser();
    if ((await browser.visit('/login')) === server.name) return browser;
  }
  throw new Error(`no browser got a session at ${server.name}`);
}
