import assert from 'node:assert/strict';
import { publicAddress } from '../../../src/testing/configs.ts';
import type { Behaviour, Call, Dialog } from '../../sim/site/strict-agent.ts';
import { uriOf } from '../../sim/site/text-message.ts';
import { ignore, type Stage } from './stage.ts';

/*
 * The ordinary histories that a recording plays, each on a new site. They repeat each step at several peers and servers,
 * so that the kinds of message do not depend on where a call happens to land. After a change to this file or to
 * `stage.ts`, record the newest release again.
 */

type Dial = () => Call;
type Ends = readonly [caller: Dialog, callee: Dialog];

/** Registers each phone, and returns for each one a call from its registrar along the stored Path. */
function register(stage: Stage): Dial[] {
  const dials: Dial[] = [];
  for (const server of stage.servers)
    server.reply = (request) => {
      if (request.method !== 'REGISTER') return {};
      const contact = request.first('contact');
      const headers = request.all('path').map((path) => `Route: ${path}`);
      dials.push(() => server.call(uriOf(contact), undefined, { headers }));
      return { headers: [`Contact: ${contact};expires=3600`] };
    };
  for (const phone of stage.phones) phone.register(phone.name, ignore);
  stage.run(1_000);
  return [...dials];
}

function incomingDials({ phones, carrier }: Stage): Dial[] {
  return [...phones, carrier, carrier, carrier].map(
    (from) => () => from.call('sip:desk@example.com'),
  );
}

/** Returns the calls of all directions: from and to the phones, and from and to the carrier. */
function allDials(stage: Stage): Dial[] {
  const outgoing = stage.servers.map(
    (from) => () => from.call('sip:+442079460123@carrier.trunk.invalid'),
  );
  return [...incomingDials(stage), ...outgoing, ...register(stage)];
}

function place(stage: Stage, dials: readonly Dial[], behaviour: Behaviour): Call[] {
  for (const party of stage.parties) party.behaviour = () => behaviour;
  const calls = dials.map((dial) => dial());
  stage.run(3_000);
  return calls;
}

function establish(stage: Stage, dials: readonly Dial[]): Ends[] {
  return place(stage, dials, { ringMs: 500 }).map(({ callId, status, dialogs }) => {
    const received = stage.parties.flatMap((party) => party.received);
    const callee = received.find((it) => it.callId === callId && it.state === 'established');
    assert.ok(callee, `${callId} was not established; its status is ${status}`);
    return [[...dialogs.values()][0]!, callee];
  });
}

function hangUp(stage: Stage, calls: readonly Ends[], end: 0 | 1): void {
  for (const ends of calls) ends[end].hangUp();
  stage.run(2_000);
}

/** Logs browsers in until one has its session at an instance, and returns the cookies of that one. */
function sessionAt(stage: Stage, instance: string): Map<string, string> {
  for (let attempt = 0; attempt < 50; attempt++) {
    const cookies = new Map<string, string>();
    if (stage.fetch(cookies, 'GET /login') === instance) return cookies;
  }
  assert.fail(`no web session began at ${instance}`);
}

const firstInstance = ({ site }: Stage): string => [...site.servers.keys()][0]!;

export const histories: Readonly<Record<string, (stage: Stage) => void>> = {
  calls(stage) {
    const dials = allDials(stage);
    for (const end of [0, 1] as const) {
      const calls = establish(stage, dials);
      // A re-INVITE puts the call on hold, and an INFO carries a digit.
      for (const method of ['INVITE', 'INFO']) {
        for (const ends of calls) ends[end].send(method, [], ignore);
        stage.run(1_000);
      }
      hangUp(stage, calls, end);
    }
    place(stage, dials, { rejection: 486 });
    place(stage, dials, { rejection: 401 });
    for (const call of place(stage, dials, {})) call.cancel();
    for (const from of [...stage.phones, stage.carrier]) {
      from.send('OPTIONS', 'sip:desk@example.com', {}, ignore);
      from.send('OPTIONS', `sip:${publicAddress}`, {}, ignore);
    }
  },

  web(stage) {
    for (const instance of stage.site.servers.keys()) {
      stage.fetch(new Map(), 'GET /welcome');
      const cookies = sessionAt(stage, instance);
      stage.fetch(cookies, 'GET /page');
      stage.fetch(cookies, 'POST /form', 'Content-Length: 0');
      stage.fetch(cookies, 'GET /socket', 'Connection: Upgrade', 'Upgrade: websocket');
    }
  },

  drain(stage) {
    const instance = firstInstance(stage);
    const dials = allDials(stage);
    const calls = establish(stage, dials);
    const cookies = sessionAt(stage, instance);
    void stage.site.cluster.peer('p1').core.state.setInstance(instance, { status: 'draining' });
    stage.run(60_000);
    stage.fetch(cookies, 'GET /page-of-drained-server');
    hangUp(stage, [...calls, ...establish(stage, dials)], 0);
  },

  /** The host of a server dies, with its peer in the sidecar layout, and later returns without its calls. */
  crash(stage) {
    const { site, servers } = stage;
    const instance = firstInstance(stage);
    // With this many calls, the server loses one of each kind of caller.
    const more = [1, 2, 3, 4].flatMap(() => incomingDials(stage));
    const calls = establish(stage, [...allDials(stage), ...more]);
    const cookies = sessionAt(stage, instance);
    const isSidecar = site.cluster.peers.has(instance);
    servers[0]!.crash();
    if (isSidecar) site.killPeer(instance, 'host');
    stage.run(10_000);
    // It takes several failures to eject an HTTP server, and only an ejected one gets health checks.
    for (let count = 0; count < 10; count++)
      stage.fetch(new Map(cookies), 'GET /page-of-dead-server');
    place(stage, incomingDials(stage), { ringMs: 500 });
    stage.run(60_000);
    servers[0]!.start();
    stage.run(10_000);
    if (isSidecar) site.start(instance);
    stage.run(60_000);
    hangUp(stage, calls, 0);
    hangUp(stage, calls, 1);
  },

  /** The peers respond themselves: first because they are overloaded, and then because no server is left. */
  outage(stage) {
    const sendAll = (): void => {
      for (const phone of stage.phones) phone.register(phone.name, ignore);
      place(stage, incomingDials(stage), {});
    };
    for (const { load } of stage.site.cluster.running) load.isOverloaded = true;
    sendAll();
    for (const { load } of stage.site.cluster.running) load.isOverloaded = false;
    for (const server of stage.servers) {
      server.crash();
      stage.site.wire.close('UDP', server.address);
    }
    sendAll();
    stage.run(40_000);
    sendAll();
    stage.fetch(new Map(), 'GET /page-without-servers');
  },

  /** The phones stay registered and the calls stay up, but no party sends anything. */
  idle(stage) {
    const calls = establish(stage, allDials(stage));
    stage.run(600_000);
    hangUp(stage, calls, 0);
  },
};
