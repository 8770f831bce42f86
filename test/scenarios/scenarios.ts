import assert from 'node:assert/strict';
import { callCountLimits, probeLimits } from '../../src/cluster/calls/limits.ts';
import { sessionLimits } from '../../src/sessions/replication/limits.ts';
import { banDefaults, banLimits } from '../../src/host/features/bans/limits.ts';
import { transactionLimits } from '../../src/protocol/sip/limits.ts';
import { collidingKeys } from '../sim/own-sessions/site.ts';
import { hasAudio } from '../sim/site/simulated-engine.ts';
import type { Dialog } from '../sim/site/strict-agent.ts';
import type { TextMessage } from '../sim/site/text-message.ts';
import type { Row } from './options.ts';
import type { Member, Party } from './rig/deployment.ts';
import { hasFailedOver } from './rig/journal.ts';
import { callback, closeLaterMs } from './rig/module-agent.ts';
import { Office } from './rig/office.ts';
import { ManualBanning, rotateStampKey, simulatorOf } from './rig/operations.ts';
import type { Plan } from './rig/plan.ts';
import type { Conversation, PlacedCall, Rig, User } from './rig/rig.ts';
import { SimulatedDeployment } from './rig/simulated-deployment.ts';
import { barredPrefix, barredStatus, ficklePrefix } from './rig/site-script.ts';
import { playVoice, talk } from './voice.ts';

/**
 * A scenario drives the parties of a site, and states only the expectations that are its own. The invariants are
 * checked after it. It must work in every row but those in `without`.
 */
export interface Scenario {
  readonly name: string;
  readonly without: readonly Partial<Row>[];
  /** What its site needs beyond the options of a row. */
  readonly needs?: Partial<Plan> | undefined;
  play(rig: Rig): Promise<void>;
}

export const scenarios: Scenario[] = [];

/** In all other scenarios no call is lost, so to save time `lostCalls=recover` stands for `hang-up`, which does less. */
const withLostCalls = ['server-dies', 'peer-dies', 'lost-calls', 'lost-ringing-calls'];

function scenario(
  name: string,
  play: Scenario['play'],
  needs?: Scenario['needs'],
): { without(...values: Partial<Row>[]): void } {
  const without: Partial<Row>[] = withLostCalls.includes(name) ? [] : [{ lostCalls: 'hang-up' }];
  scenarios.push({ name, play, without, needs });
  return { without: (...values) => void without.push(...values) };
}

export function scenarioNamed(name: string): Scenario {
  const found = scenarios.find((it) => it.name === name);
  if (found !== undefined) return found;
  throw new Error(`no scenario is named ${name}; use ${scenarios.map((it) => it.name).join(', ')}`);
}

/** The number of calls or clients of a scenario. With this many, all instances and peers are likely to get some. */
const several = 8;
/** The time within which a peer has requested the health page of each web server. */
const healthCheckMs = 10_000;
/** The time within which all peers have learned of a drain or a death. */
const spreadMs = 5_000;
const neverAnswers: User = { behaviour: () => ({}) };
const busy: User = { behaviour: () => ({ rejection: 486 }) };
/** The values that change only SIP, and that a scenario without SIP therefore leaves out. */
const sipOnly: readonly Partial<Row>[] = [
  ...(['tcp', 'tls', 'ws'] as const).map((transport) => ({ transport })),
  ...(['rejected', 'stalled', 'lost'] as const).map((attempt) => ({ attempt })),
  ...(['trunk', 'account'] as const).map((caller) => ({ caller })),
  { media: 'anchored' },
  { outbound: 'routed' },
  { from: 'account' },
  { topology: 'hidden' },
  { knownBy: 'password' },
  { duration: 'limited' },
  { lostCalls: 'recover' },
];
/** To save time, a costly scenario lets TCP stand for TLS, `only-named` for `named`, and `account` for `trunk`. */
const similar: readonly Partial<Row>[] = [
  { transport: 'tls' },
  { pool: 'named' },
  { caller: 'trunk' },
];

const withoutProbes: readonly Partial<Row>[] = [{ lostCalls: 'ignore' }, { lostCalls: 'hang-up' }];

const callsOf = (placed: readonly PlacedCall[]): PlacedCall['call'][] =>
  placed.map(({ call }) => call);

scenario('call', async (rig) => {
  const conversations = await rig.establish(rig.dialIn(several));
  await rig.expectCallCounts(conversations);
  await rig.finish('a call to a busy user', callsOf(rig.dialIn(several / 2, busy)), 486);
  await rig.pass(2_000);
  await rig.hangUp(conversations);
});

scenario('outgoing-call', async (rig) => {
  const conversations = await rig.establish(await rig.dialOut(several));
  await rig.expectCallCounts(conversations);
  await rig.finish('a call to a busy user', callsOf(await rig.dialOut(several / 2, busy)), 486);
  await rig.hangUp(conversations);
});

scenario(
  'barred',
  async (rig) => {
    const dial = (prefix: string): PlacedCall[] =>
      Array.from({ length: several }, (_, at) =>
        rig.dial(rig.caller(), rig.inside({}, prefix + String(at))),
      );
    const calls = callsOf([...dial(barredPrefix), ...dial(ficklePrefix)]);
    const messages = [barredPrefix, ficklePrefix].map((name) =>
      rig.send(rig.caller(), 'MESSAGE', rig.inside({}, name)),
    );
    await rig.finish('a request that the script rejects', [...calls, ...messages], barredStatus);
    await rig.hangUp(await rig.establish(rig.dialIn(several)));
  },
  { hasScript: true },
);

scenario('trunk-limit', async (rig) => {
  const callsMax = several / 2;
  await rig.deployment.setTrunkLimits({ callsMax });
  const conversations = await rig.establish([
    ...rig.dialIn(callsMax),
    ...(await rig.dialOut(callsMax)),
  ]);
  // A call that has failed over counts at neither server until the next report.
  await rig.pass(callCountLimits.trunkReportIntervalMs);
  await rig.finish('an incoming call above the limit', callsOf(rig.dialIn(2)), 486);
  await rig.finish('an outgoing call above the limit', callsOf(await rig.dialOut(2)), 480);
  const emergency = await rig.establish([rig.dial(rig.caller(), rig.inside({}, '112'))]);
  await rig.hangUp([...conversations, ...emergency]);
  await rig.hangUp(await rig.establish([...rig.dialIn(2), ...(await rig.dialOut(2))]));
}).without(...similar, { caller: 'phone' }, { transport: 'ws' }, { key: 'rule' });

scenario('trunk-takeover', async (rig) => {
  const callsMax = several / 2;
  await rig.deployment.setTrunkLimits({ callsMax });
  const incoming = await rig.establish(rig.dialIn(callsMax));
  const outgoing = await rig.establish(await rig.dialOut(callsMax));
  const expectCalls = async (when: string, expected: number): Promise<void> => {
    await rig.pass(spreadMs);
    const { trunks } = await rig.deployment.overview();
    const trunk = trunks.find(({ name }) => name === rig.plan.trunk)!;
    const counts = [trunk.incoming?.calls, trunk.outgoing?.calls];
    rig.expect(
      counts.every((it) => it === expected),
      `the trunk counts ${counts.join(' and ')} calls ${when}`,
    );
  };
  await rig.drain(outgoing[0]!.from);
  await expectCalls('after a drain', callsMax);
  await rig.untilRegistered();
  await rig.finish('a call above the limit', callsOf(rig.dialIn(2)), 486);
  await rig.hangUp([...incoming, ...outgoing]);
  await expectCalls('after the BYEs', 0);
}).without(
  ...similar,
  { caller: 'phone' },
  { key: 'rule' },
  { instances: 'sidecar' },
  { instances: 'remote' },
);

scenario('call-duration', async (rig) => {
  const callDurationMs = 10_000;
  await rig.deployment.setTrunkLimits({ callDurationMs });
  const conversations = await rig.establish([...rig.dialIn(3), ...(await rig.dialOut(3))]);
  await rig.hangUp([conversations[0]!, conversations.at(-1)!]);
  const dialogs = conversations.flatMap(({ caller, callee }) => [caller, callee]);
  const haveEnded = (): boolean => dialogs.every(({ state }) => state === 'ended');
  await rig.until('the limit has ended all calls', haveEnded, callDurationMs + 2_000);
}).without({ duration: 'unlimited' }, { caller: 'phone' }, { transport: 'ws' }, { pool: 'named' });

// Each peer has its own retry budget, so all calls come on one flow.
scenario('congested-carrier', async (rig) => {
  const [caller, calls] = [rig.caller(), 2 * several];
  const dialled = new Set<string>();
  rig.rejections.push((party, request) => {
    if (party.role !== 'server' || request.method !== 'INVITE') return undefined;
    rig.journal.unhealthy.add(party);
    dialled.add(`${party.name} ${request.first('call-id')}`);
    return 503;
  });
  for (let turn = 0; turn < calls; turn++)
    await rig.finish('a call that all servers reject', [rig.dial(caller, rig.inside()).call], 503);
  const attempts = dialled.size;
  rig.expect(attempts > calls && attempts < 2 * calls, `${calls} calls made ${attempts} attempts`);
  rig.rejections.pop();
  await rig.hangUp(await rig.establish(rig.dialIn(several)));
}).without(
  ...similar,
  ...(['lost', 'rejected', 'stalled'] as const).map((attempt) => ({ attempt })),
  { caller: 'phone' },
  { transport: 'ws' },
  { key: 'rule' },
  { sprayer: 'per-packet' },
);

scenario('full-server', async (rig) => {
  let full: unknown;
  rig.rejections.push((party, { method }) => {
    if (party.role !== 'server' || method !== 'INVITE' || party !== (full ??= party))
      return undefined;
    rig.journal.unhealthy.add(party);
    return 503;
  });
  const room = rig.inside();
  const calls = await rig.establish([rig.dial(rig.caller(), room), rig.dial(rig.caller(), room)]);
  rig.expect(calls[0]!.to === calls[1]!.to, 'the first two callers of a room did not meet');
  await rig.hangUp(calls);
}).without(
  ...similar,
  ...(['lost', 'rejected', 'stalled'] as const).map((attempt) => ({ attempt })),
  { instances: 'embedded' },
  { key: 'none' },
);

scenario('lost-bye', async (rig) => {
  const all = await rig.establish([...rig.dialIn(several), ...(await rig.dialOut(several / 2))]);
  await rig.pass(1_000);
  const { from: draining } = all.at(-1)!;
  const own = all.filter(({ from, to }) => from === draining || to === draining);
  const lost = own.toReversed().filter((_, at) => at % 2 === 0);
  const live = all.filter((it) => !lost.includes(it));
  for (const { caller, callee } of lost) caller.state = callee.state = 'ended';
  await rig.drain(draining);
  // The denial of an outgoing call counts only when its 200 can no longer be on its way, and a probe may be lost.
  await rig.pass(transactionLimits.timeoutMs + 2 * probeLimits.retryMs);
  await rig.untilRegistered();
  await rig.expectCallCounts(live);
  await rig.hangUp(live);
}).without(
  ...similar,
  ...withoutProbes,
  { instances: 'embedded' },
  { media: 'anchored' },
  { logs: 'on' },
);

// The peers log a rejected password, which is where it could leak.
scenario('wrong-password', async (rig) => {
  const carrier = rig.deployment.carrier!;
  const { password } = carrier;
  carrier.password = 'changed';
  await rig.finish('a call with a wrong password', callsOf(await rig.dialOut(2)), 407);
  carrier.password = password;
  const isLogged = (): boolean => rig.deployment.logs().join().includes('rejected its credentials');
  await rig.until('the rejection is logged', isLogged);
  await rig.hangUp(await rig.establish(await rig.dialOut(2)));
}).without(
  ...similar,
  { caller: 'phone' },
  ...(['lost', 'rejected', 'stalled'] as const).map((attempt) => ({ attempt })),
);

async function cancel(rig: Rig, placed: readonly PlacedCall[]): Promise<void> {
  const calls = callsOf(placed);
  // A lost 180 is not retransmitted, so a call may never be seen to ring.
  await rig.deployment.until(() => calls.every((call) => call.hasRung), 2_000);
  for (const call of calls) call.cancel();
  await rig.finish('a cancelled call', calls, 487);
}

scenario('cancel', (rig) => cancel(rig, rig.dialIn(several, neverAnswers)));

scenario('outgoing-cancel', async (rig) => cancel(rig, await rig.dialOut(several, neverAnswers)));

/** Each server accepts only its own nonces. */
const challenges: User = {
  behaviour: (request, { agent }) =>
    request.first('authorization').includes(`nonce=${agent.name}-`)
      ? { ringMs: 50 }
      : { rejection: 401 },
};

async function authenticate(rig: Rig, challenged: readonly PlacedCall[]): Promise<Conversation[]> {
  await rig.finish('a call without credentials', callsOf(challenged), 401);
  return rig.establish(
    challenged.map(({ from, target, call }) => rig.dial(from, target, call.response)),
  );
}

scenario('challenge', async (rig) =>
  rig.hangUp(await authenticate(rig, rig.dialIn(several, challenges))),
);

scenario('re-invite', async (rig) => {
  const conversations = await rig.establish([
    ...rig.dialIn(several / 2),
    ...(await rig.dialOut(several / 2)),
  ]);
  for (const side of ['caller', 'callee'] as const) {
    const requests = conversations.map((one) => rig.sendInDialog(one[side], 'INVITE'));
    await rig.finish(`a re-INVITE of the ${side}`, requests, 200);
    await rig.pass(200);
  }
  await rig.expectCallCounts(conversations);
  await rig.hangUp(conversations);
});

/** RFC 3515 section 2.4.6: a NOTIFY names the latest REFER by its CSeq, which each party knows in its own form. */
async function notify(rig: Rig, dialog: Dialog): Promise<void> {
  const all = (method: string) =>
    rig.journal.exchanges.filter((it) => it.method === method && it.callId === dialog.callId);
  const received = (method: string) =>
    all(method)
      .flatMap(({ copies }) => copies)
      .at(-1)?.message;
  const event = `Event: refer;id=${received('REFER')?.cseq}`;
  const state = [event, 'Subscription-State: terminated;reason=noresource'];
  await rig.finish('a NOTIFY', [rig.sendInDialog(dialog, 'NOTIFY', state)], 200);
  const [sent, named] = [
    all('REFER').findLast((it) => it.sent)?.sent?.message.cseq,
    received('NOTIFY')?.first('event'),
  ];
  rig.expect(
    named === `refer;id=${sent}`,
    `the NOTIFY for REFER ${sent} has arrived with ${named}`,
  );
}

/** Plays an attended transfer (RFC 5589 section 7), in which the `transferee` of one call replaces another call. */
async function transfer(rig: Rig, transferee: 'caller' | 'callee'): Promise<void> {
  const [held, consulted] = (await rig.establish(rig.dialIn(2))) as [Conversation, Conversation];
  const { callId, response } = consulted.call;
  const replaces = `${callId};to-tag=${response!.tag('to')};from-tag=${response!.tag('from')}`;
  // The new call has another routing key, so only its Replaces header can lead it to the right server.
  const target = rig.inside();
  const transferor = transferee === 'caller' ? 'callee' : 'caller';
  const referTo = `Refer-To: <${target.uri}?Replaces=${encodeURIComponent(replaces)}>`;
  await rig.finish('a REFER', [rig.sendInDialog(held[transferor], 'REFER', [referTo])], 200);
  const headers = [...target.headers!, `Replaces: ${replaces}`];
  const from = transferee === 'caller' ? held.from : held.to;
  const [replacing] = (await rig.establish([rig.dial(from, { ...target, headers })])) as [
    Conversation,
  ];
  rig.expect(
    replacing.to === consulted.to,
    `the INVITE with Replaces reached ${replacing.to.name}, but its call is at ${consulted.to.name}`,
  );
  await notify(rig, held[transferee]);
  await rig.hangUp([consulted], 'callee');
  await rig.hangUp([held], transferor);
  await rig.hangUp([replacing]);
}

scenario('transfer', async (rig) => {
  for (const transferee of ['caller', 'callee', 'caller', 'callee'] as const)
    await transfer(rig, transferee);
});

// The invariants of anchored media expect one call between two parties, so `test/sim/joined-calls.test.ts` covers that case.
scenario(
  'join',
  async (rig) => {
    for (let count = 0; count < several / 2; count++) {
      const room = rig.inside();
      const placed = [rig.dial(rig.caller(), room), rig.dial(rig.caller(), room)];
      const [one, other] = (await rig.establish(placed)) as [Conversation, Conversation];
      const join: { status?: number } = {};
      one.callee.join!(other.callee, (status) => (join.status = status));
      await rig.until('the calls are joined', () => join.status === 200);
      const joined = { ...one, callee: other.caller };
      await untilAudio(rig, [joined], spreadMs);
      for (const side of ['caller', 'callee'] as const) {
        await rig.pass(50);
        await rig.finish('a re-INVITE', [rig.sendInDialog(joined[side], 'INVITE')], 200);
      }
      await untilAudio(rig, [joined], 0);
      await rig.hangUp([joined], count % 2 === 0 ? 'caller' : 'callee');
    }
  },
  { hasSdp: true },
).without(
  { instances: 'sidecar' },
  { instances: 'remote' },
  { key: 'none' },
  { media: 'anchored' },
);

scenario('registration', async (rig) => {
  for (let count = 0; count < several / 2; count++) {
    const binding = await rig.register();
    const { user, registrar, phone } = binding;
    const legs = await rig.establish([
      rig.dial(rig.caller(), rig.addressOf(user)),
      rig.dial(registrar, binding),
    ]);
    const [incoming, outgoing] = legs as [Conversation, Conversation];
    rig.expect(
      !rig.plan.hasKeyRule || incoming.to === registrar,
      `the call for ${user} reached ${incoming.to.name} instead of its registrar ${registrar.name}`,
    );
    rig.expect(outgoing.to === phone, `the call to ${phone.name} reached ${outgoing.to.name}`);
    await rig.hangUp(legs, count % 2 === 0 ? 'caller' : 'callee');
  }
});

scenario('ban', async (rig) => {
  const office = new Office(rig);
  const { phones, mistyped, guesser, bystander } = office;
  await rig.finish(
    'a REGISTER',
    phones.map((phone) => office.register(phone)),
    200,
  );
  const answered = await rig.establish(
    [mistyped, mistyped].map((phone) => rig.dial(phone, rig.inside())),
  );
  const ringing = rig.dial(bystander, rig.inside(neverAnswers));
  for (let count = 0; count < banDefaults.failures; count++)
    await rig.finish('a wrong password', [office.guess(), office.mistype()], 401);
  await rig.pass(banLimits.waitMs + 1_000);
  rig.violations.push(...(await office.wrongBans()));

  rig.journal.banned.add(guesser).add(mistyped);
  const dropped = [office.guess(), office.mistype()];
  await rig.finish(
    'a REGISTER with an outdated nonce',
    phones.map((it) => office.refresh(it)),
    200,
  );
  const later = await rig.establish(
    phones.map((phone) => rig.dial(phone, office.withCredentials(phone, rig.inside()))),
  );
  await rig.finish('a re-INVITE', [rig.sendInDialog(answered[0]!.caller, 'INVITE')], 200);
  await cancel(rig, [ringing]);
  await rig.pass(1_000);
  await rig.hangUp([...answered, ...later]);
  for (const { status } of dropped)
    rig.expect(status === undefined, `a banned REGISTER got ${status}`);
}).without(...similar, { caller: 'account' }, { attempt: 'rejected' }, { attempt: 'stalled' });

// The first peer misses the change, so its file is outdated when all peers restart.
scenario(
  'manual-ban',
  async (rig) => {
    const { deployment, journal } = rig;
    const kill = (peer: string): void => {
      journal.deadPeers.set(peer, deployment.nowMs);
      deployment.killPeer(peer, 'process');
    };
    const banning = new ManualBanning(rig);
    await banning.begin();
    banning.sendBannedRequest();
    kill(deployment.peers[0]!);
    await banning.change();
    await rig.pass(spreadMs);
    for (const peer of deployment.peers.slice(1)) kill(peer);
    await rig.pass(spreadMs);
    await Promise.all(deployment.peers.map((peer) => deployment.startPeer(peer)));
    await rig.pass(spreadMs);
    rig.violations.push(...(await banning.violations()));
    await rig.hangUp(await rig.establish([rig.dial(banning.pardoned, rig.inside())]));
  },
  { hasRestarts: true },
).without(...similar, { instances: 'sidecar' }, { instances: 'embedded' }, { caller: 'account' });

async function exchangeMessages(rig: Rig, count: number, user: User): Promise<void> {
  const routes = [];
  while (routes.length < count) routes.push(await rig.outside(user));
  const outgoing = routes.map(([from, target]) => rig.send(from, 'MESSAGE', target));
  const incoming = routes.map(() => rig.send(rig.caller(), 'MESSAGE', rig.inside(user)));
  await rig.finish('a MESSAGE', [...outgoing, ...incoming], 200);
}

scenario('message', (rig) => exchangeMessages(rig, several, {}));

// The far end may send no provisional response during these 3 s (RFC 4320 section 4.1).
scenario('slow-message', (rig) => exchangeMessages(rig, 3, { reply: { delayMs: 3_000 } }));

/** Places an outgoing call from a server whose outbound proxy is still running. */
async function callOutAfterDeath(rig: Rig): Promise<void> {
  const { deadPeers } = rig.journal;
  const [from, target] = await rig.outside();
  const isCutOff = rig.plan.instances === 'remote' && deadPeers.has(from.name.replace('s', 'p'));
  if (isCutOff) return callOutAfterDeath(rig);
  await rig.hangUp(await rig.establish([rig.dial(from, target)]));
}

/** Kills something under calls and web sessions, and expects what docs/concepts/failures.md promises. */
async function failOver(rig: Rig, kill: (server: Party) => void): Promise<void> {
  const conversations = await rig.establish(rig.dialIn(several));
  const browsers = Array.from({ length: several }, () => rig.browser());
  const homes = [];
  for (const browser of browsers) homes.push(await browser.visit('/login'));
  // The rows with a prefix also set `http.retries.statuses`.
  if (rig.plan.webPrefix !== '') await rig.browser().visit('/busy');
  await rig.pass(1_000);
  kill(conversations.at(-1)!.to);
  await rig.pass(spreadMs);
  await rig.untilRegistered();

  const dead = [...rig.journal.deadServers].map(({ name }) => name);
  for (const [at, browser] of browsers.entries()) {
    const [home, instance] = [homes[at]!, await browser.visit('/page')];
    rig.expect(
      dead.includes(home) || instance === home,
      `a session moved from ${home} to ${instance}`,
    );
  }
  await rig.hangUp(await rig.establish(rig.dialIn(several / 2)), 'caller');
  if (rig.plan.hasAccount) await callOutAfterDeath(rig);
  const { instances, lostCalls } = rig.plan;
  const isLost = ({ to }: Conversation): boolean =>
    dead.includes(to.name) && instances !== 'embedded';
  // After the loss of a host and of a datagram, a recovery waits for its INVITE's retransmission at 7.5 s.
  const lost = conversations.filter(isLost);
  if (lostCalls === 'recover' && lost.length > 0)
    await outlive(rig, lost[0]!.to, conversations, 3_000);
  const left = conversations.filter((it) => !isLost(it) || it.caller.bye?.standIn === undefined);
  for (const { caller } of left) caller.hangUp();
  await rig.until('the BYEs have a response', () => left.every((it) => it.caller.byeStatus));
  for (const conversation of left) {
    const { to, caller } = conversation;
    const expected = isLost(conversation) && lostCalls !== 'recover' ? 481 : 200;
    rig.expect(
      caller.byeStatus === expected,
      `the BYE of a call at ${to.name} got ${caller.byeStatus} instead of ${expected}`,
    );
  }
}

scenario('server-dies', (rig) => failOver(rig, (server) => rig.killServer(server))).without({
  instances: 'embedded',
});

scenario('peer-dies', (rig) =>
  failOver(rig, ({ peer }) => rig.killPeer(peer ?? rig.deployment.peers[0]!)),
);

/** Sends each kind of request in both directions of each call. The audio must still flow afterwards. */
async function converse(rig: Rig, conversations: readonly Conversation[]): Promise<void> {
  for (const [side, other] of [
    ['caller', 'callee'],
    ['callee', 'caller'],
  ] as const) {
    for (const method of ['INVITE', 'INFO', 'REFER']) {
      const headers = method === 'REFER' ? [`Refer-To: <${rig.inside().uri}>`] : [];
      const requests = conversations.map((it) => rig.sendInDialog(it[side], method, headers));
      await rig.finish(`the ${method} of a ${side}`, requests, 200);
      await rig.pass(50);
    }
    for (const conversation of conversations) await notify(rig, conversation[other]);
  }
  await untilAudio(rig, conversations, 0);
}

function untilAudio(rig: Rig, all: readonly Conversation[], atMostMs: number): Promise<void> {
  const flows = ({ caller, callee }: Conversation): boolean =>
    hasAudio(rig.deployment.engines, caller, callee);
  return rig.until('all calls have audio', () => all.every(flows), atMostMs);
}

/** A recovered call is an incoming call for its new server, whichever side has placed it. */
function asIncoming(one: Conversation): Conversation {
  const { from, to, caller, callee } = one;
  return from.role === 'server'
    ? { ...one, from: to, to: from, caller: callee, callee: caller }
    : one;
}

/** Waits until the calls of a dead server have been hung up or recovered, and returns the calls that go on. */
async function outlive(
  rig: Rig,
  dead: Party,
  conversations: readonly Conversation[],
  atMostMs: number,
  withPoints: readonly Conversation[] = [],
): Promise<Conversation[]> {
  const spared = conversations.filter(({ from, to }) => from !== dead && to !== dead);
  const recovered = conversations.filter(
    (it) => (it.to === dead || withPoints.includes(it)) && rig.plan.lostCalls === 'recover',
  );
  const hungUp = conversations
    .filter((it) => !spared.includes(it) && !recovered.includes(it))
    .map(({ from, caller, callee }) => (from === dead ? callee : caller));
  const legsOf = (one: Conversation): Conversation[] =>
    rig.servers.flatMap((to) =>
      to.agent.received
        .filter(({ callId, state }) => callId === one.call.callId && state === 'established')
        .map((callee) => ({ ...asIncoming(one), to, callee })),
    );
  const isRepaired = (): boolean =>
    hungUp.every(({ state }) => state === 'ended') &&
    recovered
      .map(legsOf)
      .every(
        ([leg, second]) =>
          leg && !second && hasAudio(rig.deployment.engines, leg.caller, leg.callee),
      );
  await rig.until(`the calls of ${dead.name} are hung up or recovered`, isRepaired, atMostMs);
  for (const { bye, callId } of hungUp)
    rig.expect(bye!.first('reason').startsWith('Q.850;'), `the BYE of ${callId} has no Reason`);
  await rig.pass(1_000);
  const left = [...spared, ...recovered.flatMap(legsOf)];
  await rig.expectCallCounts(left);
  return left;
}

// The power cut strikes calls that have been recovered once, if there are any.
scenario('lost-calls', async (rig) => {
  let conversations = await rig.establish(rig.dialIn(several));
  const { to: first, call } = conversations.at(-1)!;
  for (let count = 0; count < 2 * several && conversations.at(-1)!.from !== first; count++)
    conversations.push(...(await rig.establish(await rig.dialOut(1))));
  await rig.pass(2_000);
  rig.killServer(first);
  conversations = await outlive(rig, first, conversations, 5_000);
  await converse(rig, conversations);
  // A party whose connection has ended with a sidecar's host is out of reach.
  if (rig.plan.instances === 'remote' || rig.plan.transport === 'UDP') {
    await rig.deployment.startServer(first.name);
    await rig.pass(spreadMs);
    const { from, to } = conversations.find((it) => it.call === call) ?? conversations[0]!;
    const second = to.role === 'server' ? to : from;
    if (second.peer === undefined) rig.killServer(second, 'host');
    else rig.killPeer(second.peer, 'host');
    conversations = await outlive(rig, second, conversations, 15_000);
    await rig.untilRegistered();
    await converse(rig, conversations);
  }
  await rig.hangUp(conversations);
}).without(...similar, { instances: 'embedded' }, { lostCalls: 'ignore' });

/** Makes one server place outgoing calls to new users. */
async function dialOutFrom(
  rig: Rig,
  server: Party,
  count: number,
  user?: User,
): Promise<PlacedCall[]> {
  const placed: PlacedCall[] = [];
  for (let turn = 0; turn < count; turn++) {
    const [from, target] = await rig.outside(user);
    // A Route that names a trunk has the address of its sender's own peer.
    const headers = (target.headers ?? []).map((it) =>
      it.includes(';trunk=') ? it.replace(from.proxy!, server.proxy!) : it,
    );
    placed.push(rig.dial(server, { ...target, headers }));
  }
  return placed;
}

function serverDialogOf({ from, caller, callee }: Conversation): Dialog {
  return from.role === 'server' ? caller : callee;
}

/** Sets a point with the same routing key in each call. The invariants compare the later offers with these points. */
async function setPoints(rig: Rig, all: readonly Conversation[], name: string): Promise<void> {
  const requests = all.map((it, at) =>
    rig.setResumePoint(serverDialogOf(it), name === 'none' ? name : `${name}/bridge/leg-${at}`),
  );
  await rig.finish('a resume point', requests, 200);
}

// The second crash strikes one point that the new server has changed, and others that it has only inherited.
scenario('resume-points', async (rig) => {
  const incoming = await rig.establish(rig.dialIn(1));
  const { to: first } = incoming[0]!;
  const [withdrawn, ...outgoing] = await rig.establish(await dialOutFrom(rig, first, 4));
  let legs = [...incoming, ...outgoing];
  await setPoints(rig, [...legs, withdrawn!], 'lobby');
  await setPoints(rig, legs, 'room');
  await setPoints(rig, [withdrawn!], 'none');
  const stray = ['X-Sailring-Resume: stray/stray/stray'];
  await rig.finish("a client's point", [rig.sendInDialog(incoming[0]!.caller, 'INFO', stray)], 200);
  await rig.finish(
    'a point in an UPDATE',
    [rig.sendInDialog(outgoing[0]!.caller, 'UPDATE', stray)],
    200,
  );
  const crash = async (server: Party, others: readonly Conversation[]): Promise<void> => {
    await rig.pass(2_000);
    rig.killServer(server);
    legs = await outlive(rig, server, [...legs, ...others], 5_000, legs);
    const homes = new Set(legs.map(({ to }) => to.name));
    rig.expect(homes.size === 1, `legs with one routing key are at ${[...homes].join(' and ')}`);
  };
  await crash(first, [withdrawn!]);
  await rig.deployment.startServer(first.name);
  await rig.pass(spreadMs);
  await setPoints(rig, legs.slice(-1), 'muted');
  await crash(legs[0]!.to, []);
  await converse(rig, legs);
  await rig.hangUp(legs);
}).without(
  ...similar,
  { instances: 'embedded' },
  { lostCalls: 'ignore' },
  // A call with a routing key does not fail over from a server that responds.
  { attempt: 'rejected' },
  { attempt: 'stalled' },
);

scenario('lost-ringing-calls', async (rig) => {
  const ringingEndOf = ({ call }: PlacedCall): Party | undefined =>
    rig.parties.find(({ agent }) =>
      agent.received.some(({ callId, state }) => callId === call.callId && state === 'ringing'),
    );
  const untilRinging = async (all: readonly PlacedCall[]): Promise<void> => {
    await rig.until('the calls ring', () => all.every(ringingEndOf));
    // A call may still fail over from a party that stalls.
    await rig.pass(3_000);
  };
  const incoming = rig.dialIn(several, neverAnswers);
  await untilRinging(incoming);
  const dead = ringingEndOf(incoming[0]!)!;
  const other = rig.servers.find((it) => it !== dead)!;
  const orphans = await dialOutFrom(rig, dead, 2, neverAnswers);
  const lost = incoming.filter((it) => ringingEndOf(it) === dead);
  const spared = [
    ...incoming.filter((it) => !lost.includes(it)),
    ...(await dialOutFrom(rig, other, 2, neverAnswers)),
  ];
  await untilRinging([...orphans, ...spared]);
  rig.killServer(dead);
  await rig.until(
    'the callees of the dead server have stopped ringing',
    () => !orphans.some(ringingEndOf),
    5_000,
  );
  await rig.finish('a call that rang at the dead server', callsOf(lost), 500);
  await rig.pass(spreadMs);
  for (const { call } of spared)
    rig.expect(call.status === undefined, `${call.callId} of a live server got ${call.status}`);
  await cancel(rig, spared);
}).without(...similar, { instances: 'embedded' }, { lostCalls: 'ignore' });

scenario('engine-dies', async (rig) => {
  const conversations = await rig.establish([
    ...rig.dialIn(several / 2),
    ...(await rig.dialOut(several / 2)),
  ]);
  await rig.pass(2_000);
  const { engines } = rig.deployment;
  rig.killEngine(engines.toSorted((a, b) => b.sessions.length - a.sessions.length)[0]!);
  await untilAudio(rig, conversations, 5_000);
  await rig.pass(1_000);
  await converse(rig, conversations);
  await rig.expectCallCounts(conversations);
  await rig.hangUp(conversations);
}).without(...similar, { media: 'direct' }, { attempt: 'rejected' }, { attempt: 'stalled' });

scenario('frozen-server', async (rig) => {
  const frozenMs = 8_000;
  const frozen = rig.servers[0]!;
  rig.freeze(frozen, frozenMs);
  // The frozen server later answers these calls before a CANCEL can reach it.
  const answered = rig.dialIn(several, { behaviour: () => ({ ringMs: 0 }) });
  const cancelled = rig.dialIn(several / 2, neverAnswers);
  const challenged = rig.dialIn(several / 2, challenges);
  const calls = callsOf([...answered, ...cancelled, ...challenged]);
  const hasLeft = ({ callId }: PlacedCall['call']): boolean =>
    rig.servers.some(
      (it) => it !== frozen && it.agent.received.some((one) => one.callId === callId),
    );
  await rig.until('the calls have left the frozen server', () => calls.every(hasLeft), 4_500);
  const conversations = [
    ...(await rig.establish(answered)),
    ...(await authenticate(rig, challenged)),
  ];
  await cancel(rig, cancelled);
  await rig.pass(frozenMs);
  rig.expect(frozen.agent.received.length > 0, `the frozen ${frozen.name} got no call`);
  await rig.expectCallCounts(conversations);
  await rig.hangUp(conversations);
}).without(
  ...similar,
  { key: 'rule' },
  { instances: 'embedded' },
  { attempt: 'rejected' },
  { attempt: 'stalled' },
);

scenario('frozen-home', async (rig) => {
  const frozen = rig.servers[0]!;
  let rejectionCount = 0;
  // The other servers have room only for their own routing keys.
  rig.rejections.push((party, request) => {
    if (party.role !== 'server' || party === frozen || !hasFailedOver(request)) return undefined;
    rig.journal.unhealthy.add(party);
    rejectionCount++;
    return 503;
  });
  rig.freeze(frozen, 8_000);
  const conversations = await rig.establish(rig.dialIn(2 * several));
  rig.expect(rejectionCount > 0, `no call has left the frozen ${frozen.name}`);
  await rig.expectCallCounts(conversations);
  await rig.hangUp(conversations);
}).without(
  ...similar,
  ...(['lost', 'rejected', 'stalled'] as const).map((attempt) => ({ attempt })),
  { instances: 'embedded' },
  { key: 'none' },
);

const firstAttemptWorks = (['lost', 'rejected', 'stalled'] as const).map((attempt) => ({
  attempt,
}));

// The stall outlasts the 8 s after which a server with a silent host is down.
scenario('stalled-pool', async (rig) => {
  const running = await rig.establish(rig.dialIn(several / 2));
  await rig.pass(spreadMs);
  for (const server of rig.servers) rig.freeze(server, 12_000);
  const waiting = await rig.establish(rig.dialIn(several));
  await rig.pass(spreadMs);
  await rig.hangUp([...running, ...waiting]);
}).without(...similar, ...firstAttemptWorks, { instances: 'embedded' });

// The pause outlasts `health.pauseMs`, so the UPDATEs reach servers that do not know their dialogs.
scenario('long-pause', async (rig) => {
  const conversations = await rig.establish(rig.dialIn(several));
  const { to: paused } = conversations[0]!;
  await rig.pass(spreadMs);
  rig.journal.replaced.add(paused);
  rig.freeze(paused, 31_000);
  // These calls make the peers notice the silence.
  const diverted = rig.dialIn(2 * several);
  await rig.pass(29_000);
  const refreshes = conversations.map(({ caller }) => rig.sendInDialog(caller, 'UPDATE'));
  await rig.finish('an UPDATE during the pause', refreshes, 200);
  await rig.pass(spreadMs);
  await rig.hangUp([...conversations, ...(await rig.establish(diverted))]);
}).without(
  ...similar,
  ...firstAttemptWorks,
  { instances: 'embedded' },
  { lostCalls: 'recover' },
  { duration: 'limited' },
);

scenario('starting-registrar', async (rig) => {
  let starting: unknown;
  rig.rejections.push((party, { method }) => {
    if (party.role !== 'server' || method !== 'REGISTER' || party !== (starting ??= party))
      return undefined;
    rig.journal.unhealthy.add(party);
    return 503;
  });
  for (let count = 0; count < several; count++) await rig.register();
}).without(...similar, ...firstAttemptWorks, { instances: 'embedded' });

// The parties send no RTP, as if both suppressed silence, and a move needs the consent of both.
scenario('engine-pauses', async (rig) => {
  const conversations = await rig.establish(rig.dialIn(several / 2));
  await rig.pass(2_000);
  const { engines } = rig.deployment;
  for (const engine of engines) engine.standStill();
  const waiting = rig.dialIn(several / 2);
  await rig.pass(10_000);
  for (const engine of engines) engine.goOn();
  conversations.push(...(await rig.establish(waiting)));
  await rig.pass(10_000);
  await converse(rig, conversations);
  await rig.hangUp(conversations);
}).without(...similar, ...firstAttemptWorks, { media: 'direct' });

// All that begins after one reload goes on after the next, and the first calls and sessions outlast all reloads.
scenario('stamp-rotation', async (rig) => {
  const lasting = await rig.establish([...rig.dialIn(2), ...(await rig.dialOut(2))]);
  const binding = await rig.register();
  const browser = rig.browser();
  const home = await browser.visit('/login');
  const begin = async (): Promise<() => Promise<void>> => {
    const dialBoth = async (user: User): Promise<PlacedCall[]> => [
      ...rig.dialIn(1, user),
      ...(await rig.dialOut(1, user)),
    ];
    const challenged = rig.dialIn(1, challenges);
    await rig.finish('a call without credentials', callsOf(challenged), 401);
    const cancelled = await dialBoth(neverAnswers);
    const answered = await dialBoth({ behaviour: () => ({ ringMs: 800 }) });
    await rig.pass(300);
    return async () => {
      const toPhone = rig.dial(binding.registrar, binding);
      await cancel(rig, cancelled);
      await rig.hangUp([
        ...(await authenticate(rig, challenged)),
        ...(await rig.establish([...answered, toPhone])),
      ]);
      const instance = await browser.visit('/page');
      rig.expect(instance === home, `a session moved from ${home} to ${instance}`);
    };
  };
  let finish = await begin();
  const refusals = await rotateStampKey(rig, async () => {
    await finish();
    for (const side of ['caller', 'callee'] as const) {
      const requests = lasting.map((it) => rig.sendInDialog(it[side], 'INVITE'));
      await rig.finish(`a re-INVITE of the ${side}`, requests, 200);
      await rig.pass(600);
    }
    finish = await begin();
  });
  await finish();
  await rig.hangUp(lasting);
  rig.violations.push(...refusals, ...simulatorOf(rig).rejectedStamps());
}).without(...similar, { attempt: 'rejected' }, { attempt: 'stalled' });

scenario('drain', async (rig) => {
  const isEmbedded = rig.plan.instances === 'embedded';
  const earlier = await rig.establish(rig.dialIn(several));
  const { to: draining, target } = earlier.at(-1)!;
  await rig.drain(draining);
  await rig.pass(spreadMs);
  // The registration leaves a draining peer.
  await rig.untilRegistered();
  const later = await rig.establish(rig.dialIn(several));
  rig.expect(
    later.every(({ to }) => to !== draining),
    `the draining ${draining.name} got a new call`,
  );
  // A module has handed its sessions over, whereas a server keeps its calls and their routing keys.
  if (isEmbedded) {
    const { calls } = (await rig.deployment.overview()).instances.find(
      (it) => it.name === draining.name,
    )!;
    rig.expect(calls === 0, `the draining ${draining.name} still has ${calls} calls`);
  } else await rig.expectCallCounts([...earlier, ...later]);
  const callAgain = async (): Promise<Party> => {
    const again = await rig.establish([rig.dial(rig.caller(), target)]);
    await rig.hangUp(again);
    return again[0]!.to;
  };
  if (rig.plan.hasKeyRule && !isEmbedded)
    rig.expect(
      (await callAgain()) === draining,
      'a routing key left the draining server during its call',
    );
  await rig.finish(
    'a re-INVITE',
    earlier.map(({ caller }) => rig.sendInDialog(caller, 'INVITE')),
    200,
  );
  await rig.pass(200);
  await rig.hangUp([...earlier, ...later]);
  await rig.pass(1_000);
  rig.expect(
    (await callAgain()) !== draining,
    'a routing key stayed at the draining server after its calls',
  );
});

/** Makes each server complete 10 calls a second. */
function limitServers(rig: Rig): void {
  const work: Readonly<Record<string, number>> = { INVITE: 0.6, BYE: 0.3 };
  const seen = new Set<string>();
  const weigh = (request: TextMessage): number => {
    const id = `${request.first('call-id')} ${request.first('cseq')}`;
    const isRetransmission = seen.has(id) || !seen.add(id);
    return isRetransmission ? 0.1 : (work[request.method] ?? 0.1);
  };
  for (const { agent } of rig.servers) agent.capacity = { serviceMs: 100, queuedMax: 100, weigh };
}

// A server that loses datagrams is usually late, so its window tolerates this burst.
scenario('burst', async (rig) => {
  limitServers(rig);
  const callers = Array.from({ length: several }, () => rig.caller());
  const placed: PlacedCall[] = [];
  // The servers need almost 3 s for the calls of 1.5 s.
  for (let count = 0; count < 120; count++) {
    placed.push(rig.dial(callers[count % several]!, rig.inside()));
    await rig.pass(12);
  }
  const conversations = await rig.establish(placed);
  const hasWaited = rig.journal.exchanges.some(
    ({ sent, copies }) => sent && copies[0] && copies[0].atMs - sent.atMs > 400,
  );
  rig.expect(hasWaited, 'no call waited at a peer');
  await rig.expectCallCounts(conversations);
  await rig.hangUp(conversations);
}).without(
  ...similar,
  { transport: 'ws' },
  { instances: 'embedded' },
  { attempt: 'lost' },
  { attempt: 'rejected' },
  { attempt: 'stalled' },
);

scenario('trunk-burst', async (rig) => {
  const callsMax = 120;
  await rig.deployment.setTrunkLimits({ callsMax });
  limitServers(rig);
  const callers = Array.from({ length: several }, () => rig.caller());
  const placed: PlacedCall[] = [];
  for (let count = 0; count < callsMax + 20; count++) {
    placed.push(rig.dial(callers[count % several]!, rig.inside()));
    // A script's runs differ in length, so the first call above the limit must not follow the last one too closely.
    await rig.pass(count < callsMax - 1 ? 12 : 100);
  }
  await rig.finish('a call above the limit', callsOf(placed.slice(callsMax)), 486);
  await rig.hangUp(await rig.establish(placed.slice(0, callsMax)));
}).without(
  ...similar,
  { caller: 'phone' },
  { transport: 'ws' },
  { instances: 'embedded' },
  ...(['lost', 'rejected', 'stalled'] as const).map((attempt) => ({ attempt })),
);

// A module has no queue that could overload. To save time, TCP stands for all transports with connections.
scenario('hot-key', async (rig) => {
  // The hot routing key offers 30 calls a second, and all other keys together 10.
  limitServers(rig);
  const callers = Array.from({ length: several }, () => rig.caller());
  const hot = rig.inside();
  const [hotCalls, otherCalls]: [PlacedCall[], PlacedCall[]] = [[], []];
  for (let count = 0; count < 280; count++) {
    const isOther = count % 4 === 0;
    const placed = rig.dial(callers[count % (several - 1)]!, isOther ? rig.inside() : hot);
    placed.call.onFinal = () => placed.call.dialogs.forEach((dialog) => dialog.hangUp());
    // The window needs the first 3 s to become tight.
    if (count >= 120) (isOther ? otherCalls : hotCalls).push(placed);
    await rig.pass(25);
  }
  // One server cannot have answered half of these calls yet, whether the others wait or get 503.
  const answered = hotCalls.filter(({ call }) => call.status === 200).length;
  rig.expect(answered <= hotCalls.length / 2, `no overload: ${answered} hot calls were answered`);
  const calls = callsOf([...hotCalls, ...otherCalls]);
  await rig.until('the calls have a final response', () => calls.every((call) => call.status));
  const rejected = otherCalls.filter(({ call }) => call.status !== 200).length;
  const ofOthers = Math.round((100 * rejected) / otherCalls.length);
  rig.expect(ofOthers <= 10, `${ofOthers} % of the calls with other routing keys were rejected`);
  rig.figures.set('the percentage of other calls that were rejected', {
    value: ofOthers,
    tolerance: 10,
  });
}).without(
  { key: 'none' },
  { instances: 'embedded' },
  { transport: 'tls' },
  { transport: 'ws' },
  { caller: 'account' },
);

/** Expects that a draining server keeps its web sessions, and gets no new ones. */
async function drainSessions(rig: Rig, drain: (server: Party) => Promise<void>): Promise<void> {
  const browsers = Array.from({ length: several }, () => rig.browser());
  const homes: (string | undefined)[] = [];
  for (const browser of browsers) homes.push(await browser.visit('/login'));
  // The rows with a prefix also set `http.retries.statuses`.
  if (rig.plan.webPrefix !== '') await rig.browser().visit('/busy');
  const expectSticky = async (): Promise<void> => {
    for (const [at, browser] of [...browsers.entries(), ...browsers.entries()].reverse()) {
      const instance = await browser.visit('/page');
      rig.expect(instance === homes[at], `a session moved from ${homes[at]} to ${instance}`);
    }
  };
  await expectSticky();
  await drain(rig.servers.find(({ name }) => name === homes[0])!);
  await rig.pass(spreadMs);
  await expectSticky();
  for (let count = 0; count < several; count++)
    rig.expect(
      (await rig.browser().visit('/login')) !== homes[0],
      'the draining instance got a new session',
    );
}

scenario('cookie-session', (rig) => drainSessions(rig, (server) => rig.drain(server))).without(
  ...sipOnly,
);

// In the rows with `web=rules`, each page has a routing key, which takes precedence over a hint.
scenario('earlier-login', async (rig) => {
  for (let count = 0; count < several; count++) {
    const browser = rig.browser(new Map([['sessionid', `sessionid=earlier${count}`]]));
    const instances = new Set<string | undefined>();
    for (let page = 0; page < 4; page++) instances.add(await browser.visit('/page'));
    rig.expect(instances.size === 1, `a login has wandered over ${[...instances].join(' and ')}`);
  }
}).without(...sipOnly, { web: 'rules' });

scenario('health-page-drain', (rig) =>
  drainSessions(rig, async (server) => {
    rig.journal.unhealthy.add(server);
    rig.deployment.setHealthPage(server.name, true);
    await rig.pass(healthCheckMs);
  }),
).without(...sipOnly, { web: 'plain' }, { instances: 'embedded' });

/** Opens rooms with two members each. */
async function openRooms(rig: Rig, count: number): Promise<Member[]> {
  const members = Array.from({ length: 2 * count }, (_, at) => rig.joinRoom(at >> 1));
  await expectTogether(rig, members);
  return members;
}

async function expectTogether(rig: Rig, members: readonly Member[]): Promise<void> {
  await rig.until('all members are connected', () => members.every(({ instance }) => instance));
  for (const [room, all] of Map.groupBy(members, (member) => member.room)) {
    const instances = new Set(all.map(({ instance }) => instance));
    rig.expect(
      instances.size === 1,
      `room ${room} is split between ${[...instances].join(' and ')}`,
    );
  }
}

scenario('room', async (rig) => {
  const members = await openRooms(rig, several);
  await rig.pass(spreadMs);
  await expectTogether(rig, [...members, ...members.map(({ room }) => rig.joinRoom(room))]);
  rig.expect(
    members.every(({ closedAtMs }) => closedAtMs.length === 0),
    'a room was closed without a reason',
  );
  if (!rig.plan.hasKeyRule) return;
  const calls = await rig.establish(
    members.map(({ room }) => rig.dial(rig.caller(), rig.addressOf(`${room}`))),
  );
  for (const [at, { to }] of calls.entries()) {
    const { room, instance } = members[at]!;
    rig.expect(
      to.name === instance,
      `a call to room ${room} reached ${to.name} instead of ${instance}`,
    );
  }
  await rig.hangUp(calls);
});

scenario('own-session', async (rig) => {
  const browsers = Array.from({ length: several }, () => rig.browser());
  const home = await rig.browser().visit('/own/board', '?room=board');
  for (const browser of browsers) await browser.visit('/login', '?room=board');
  for (const [at, browser] of browsers.entries()) await browser.visit(`/own/${at}`);
  rig.killPeer(rig.servers.find(({ name }) => name === home)!.peer!);
  await rig.pass(2 * spreadMs);
  for (const [at, browser] of browsers.entries())
    await browser.visit(`/own/${at}`, '?jsessionid=board');
}).without(...sipOnly, { instances: 'sidecar' }, { instances: 'remote' });

// With `web=rules`, the pages are below a context root in which `room` is no routing key.
scenario('shared-digest', async (rig) => {
  const visit = (page: string, key: string) =>
    rig.browser().visit(`/${page}/${key}`, `?room=${key}`);
  const homes: (string | undefined)[] = [];
  for (const key of collidingKeys.flat()) homes.push(await visit('own', key));
  rig.killPeer(rig.servers.find(({ name }) => name === homes[0])!.peer!);
  await rig.pass(2 * spreadMs);
  for (const [first, second] of collidingKeys) {
    await visit('owned', first);
    await visit('disown', first);
    await visit('owned', second);
    await visit('unowned', first);
  }
}).without(
  ...sipOnly,
  { instances: 'sidecar' },
  { instances: 'remote' },
  { pool: 'default' },
  { web: 'rules' },
);

scenario('second-login', async (rig) => {
  const jars = Array.from({ length: several }, () => new Map<string, string>());
  const formerJars: Map<string, string>[] = [];
  let home: string | undefined;
  for (const [at, jar] of jars.entries())
    for (const path of [`/own/first${at}`, '/disown', `/own/second${at}`]) {
      if (jar.size > 0) formerJars.push(new Map(jar));
      home = await rig.browser(jar).visit(path);
    }
  const tryAll = async (): Promise<void> => {
    for (const jar of formerJars) await rig.browser(new Map(jar)).visit('/unowned');
    for (const [at, jar] of jars.entries()) await rig.browser(jar).visit(`/owned/second${at}`);
  };
  await tryAll();
  rig.killPeer(rig.servers.find(({ name }) => name === home)!.peer!);
  await rig.pass(2 * spreadMs);
  await tryAll();
}).without(...sipOnly, { instances: 'sidecar' }, { instances: 'remote' });

scenario(
  'database',
  async (rig) => {
    assert.ok(
      rig.deployment instanceof SimulatedDeployment,
      'only the simulator has this database',
    );
    const database = rig.deployment.site.cluster.database!;
    const browsers = Array.from({ length: several }, () => rig.browser());
    const visitAll = async (page: string): Promise<void> => {
      for (const [at, browser] of browsers.entries())
        await browser.visit(`/${page}/${at}`, at % 2 === 0 ? '' : `?room=account${at}`);
    };
    await visitAll('own');
    const earlier = await rig.establish(rig.dialIn(several / 2));
    database.isDown = true;
    await rig.pass(spreadMs);
    await visitAll('page');
    await rig.hangUp([...earlier, ...(await rig.establish(rig.dialIn(several / 2)))]);
    database.isDown = false;
    await rig.pass(spreadMs);
    // Some of the sessions lose both their primary and their replica.
    for (const peer of [...new Set(rig.servers.map((it) => it.peer!))].slice(1)) rig.killPeer(peer);
    await rig.pass(2 * spreadMs);
    await visitAll('owned');
  },
  { hasDatabase: true },
).without(...similar, { instances: 'sidecar' }, { instances: 'remote' });

scenario(
  'database-restart',
  async (rig) => {
    const { deployment, journal } = rig;
    const { call } = rig.dial(rig.caller(), rig.inside(busy, callback.user));
    await rig.finish('a call that asks for a callback', [call], 486);
    await rig.pass(100);
    for (const peer of deployment.peers) rig.killPeer(peer);
    await Promise.all(deployment.peers.map((peer) => deployment.startPeer(peer)));
    journal.deadServers.clear();
    await rig.pass(callback.delayMs + spreadMs);

    /** Keeps the sessions busy, and returns the instances that have served them last. */
    const use = async (durationMs: number, page = 'owned'): Promise<string> => {
      const instances: (string | undefined)[] = [];
      for (const endMs = deployment.nowMs + durationMs; deployment.nowMs < endMs;) {
        for (let at = 0; at < several; at++)
          instances[at] = await rig.browser().visit(`/${page}/${at}`, `?room=account${at}`);
        await rig.pass(1_000);
      }
      return instances.join();
    };
    const homes = await use(1, 'own');
    for (const peer of deployment.peers) {
      let hasStopped = false;
      void deployment.terminatePeer(peer, Infinity).then(() => (hasStopped = true));
      await use(spreadMs);
      await rig.until(`${peer} has stopped`, () => hasStopped);
      await deployment.startPeer(peer);
      await use(spreadMs);
    }
    const now = await use(sessionLimits.returnRetryMs + 2 * spreadMs);
    rig.expect(now === homes, `the sessions are at ${now} instead of ${homes}`);
    const { length } = journal.internalRequests;
    rig.expect(length === 1, `the alarm of the call has fired ${length} times`);
  },
  { hasDatabase: true },
).without(
  ...sipOnly,
  { instances: 'sidecar' },
  { instances: 'remote' },
  { key: 'rule' },
  { web: 'rules' },
);

// Every browser forges X-Forwarded-For and X-Forwarded-Host.
scenario('client-address', async (rig) => {
  const { deployment, journal } = rig;
  assert.ok(
    deployment instanceof SimulatedDeployment,
    'only the simulator lists the ingress peers',
  );
  let relayedCount = 0;
  for (let count = 0; count < 2 * several; count++) {
    const instance = await rig.browser().visit('/client', `?room=${count}`);
    const [path, { headers }] = [...journal.pages].at(-1)!;
    const [, seen] = headers.find(([name]) => name === 'X-Client') ?? [];
    const expected = `${deployment.browserHost} http://a${path}`;
    rig.expect(seen === expected, `the module saw "${seen}" instead of "${expected}"`);
    const server = rig.servers.find(({ name }) => name === instance);
    if (deployment.visits.at(-1)!.peer !== server?.peer) relayedCount++;
  }
  rig.expect(relayedCount > 0, 'no request was relayed');
}).without(...sipOnly, { instances: 'sidecar' }, { instances: 'remote' });

scenario('room-alarm', async (rig) => {
  const members = await openRooms(rig, several);
  const homes: (string | undefined)[] = [];
  for (let room = 0; room < several; room++)
    homes.push(await rig.browser().visit(`/close-later/${room}`));
  await rig.drain(rig.servers.find(({ name }) => name === homes[0])!);
  await rig.pass(spreadMs);
  const drainedMs = rig.deployment.nowMs;
  await rig.pass(closeLaterMs);
  for (const { room, closedAtMs } of members) {
    const { length } = closedAtMs.filter((atMs) => atMs > drainedMs);
    rig.expect(length === 1, `the alarm closed a WebSocket of room ${room} ${length} times`);
  }
  await expectTogether(rig, members);
}).without(...sipOnly, { instances: 'sidecar' }, { instances: 'remote' });

scenario('room-drain', async (rig) => {
  const members = await openRooms(rig, 15 * rig.servers.length);
  const draining = rig.servers[0]!;
  const moving = members.filter(({ instance }) => instance === draining.name);
  await rig.pass(1_000);
  await rig.drain(draining);
  const isElsewhere = ({ instance = draining.name }: Member): boolean => instance !== draining.name;
  await rig.until(
    'the rooms have left the draining instance',
    () => members.every(isElsewhere),
    25_000,
  );
  await expectTogether(rig, members);
  for (const member of members) {
    const { length } = member.closedAtMs;
    rig.expect(
      length === Number(moving.includes(member)),
      `room ${member.room} was closed ${length} times`,
    );
  }
  // A module closes its rooms at once (docs/reference/modules.md).
  if (rig.plan.instances === 'embedded') return;
  const timesMs = moving.flatMap(({ closedAtMs }) => closedAtMs);
  const seconds = Math.round((Math.max(...timesMs) - Math.min(...timesMs)) / 1_000);
  rig.expect(seconds >= 10, `the rooms were closed within ${seconds} s instead of over 20 s`);
  rig.figures.set('the seconds over which rooms were closed', { value: seconds, tolerance: 8 });
}).without(...sipOnly);

scenario('voice', playVoice, { hasSdp: true, talk }).without(
  { instances: 'sidecar' },
  { instances: 'remote' },
  // A browser offers SRTP, which needs a media engine.
  { transport: 'ws', media: 'direct' },
);
