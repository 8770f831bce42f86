import dgram from 'node:dgram';
import { EventEmitter } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import { basename } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { CreateApplication } from '../../src/index.ts';
import type { Simulate } from '../../src/testing/interface.ts';

/*
 * Usage: node try-modules-main.ts TESTING MODULE...
 *
 * Runs each module in the simulated cluster of the given `sailring/testing`, and prints as JSON how it responds to a call
 * and to a few requests. It uses only the API that the previous release has.
 */

/** Stands in for rtpengine, because a real socket does not follow virtual time. The echo of a command returns its SDP. */
class EchoSocket extends EventEmitter {
  send(packet: string): void {
    this.emit('message', Buffer.from(packet));
  }

  close(): void {
    this.removeAllListeners();
  }
}
Object.assign(dgram, { createSocket: () => new EchoSocket() });
syncBuiltinESMExports();

const [testing = '', ...modules] = process.argv.slice(2);
const load = <Module>(file: string) => import(pathToFileURL(file).href) as Promise<Module>;
const { simulate } = await load<{ simulate: Simulate }>(testing);

/** The examples connect their callers to these URIs by default. */
const callees = [5090, 5091].flatMap((port) =>
  ['42', 'agent'].map((user) => `sip:${user}@127.0.0.1:${port}`),
);

async function outcomeOf(file: string): Promise<object> {
  const { createApplication } = await load<{ createApplication: CreateApplication }>(file);
  const cluster = await simulate(createApplication);
  const phones = callees.map((uri) => cluster.phone(uri));
  const states = (): string[][] => phones.map(({ calls }) => calls.map(({ state }) => state));
  const ann = cluster.phone('sip:ann@example.com');
  const uri = 'sip:42@example.com';
  const call = ann.call(uri);
  await cluster.run(5_000);
  const during = [call.state, states()];
  const hangUp = call.state === 'established' ? await call.hangUp() : undefined;
  await cluster.run(5_000);
  return {
    during,
    hangUp,
    after: states(),
    message: (await ann.send({ method: 'MESSAGE', uri, body: 'hello' })).status,
    register: (await ann.send({ method: 'REGISTER', uri: 'sip:example.com' })).status,
    page: (await cluster.fetch('/')).status,
  };
}

const outcomes: Record<string, object> = {};
for (const file of modules) outcomes[basename(file)] = await outcomeOf(file);
console.log(JSON.stringify(outcomes));
