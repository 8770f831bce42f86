import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { tone } from '../../src/audio/index.ts';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import '../support/package-names.ts';

async function example(name: string): Promise<CreateApplication> {
  const file = new URL(`../../docs/examples/${name}.mjs`, import.meta.url);
  const module = (await import(file.href)) as { createApplication: CreateApplication };
  return module.createApplication;
}

/** Callers as a body of the conference lists them. */
function listed(body: Uint8Array | string | undefined): readonly string[] {
  const text = typeof body === 'string' ? body : Buffer.from(body ?? []).toString();
  return (JSON.parse(text) as { remoteUri: string }[]).map(({ remoteUri }) => remoteUri);
}

it('the conference tells who takes part and puts them out, also when its instance dies', async () => {
  const rules = readFileSync(new URL('../../dcr-examples/conference.xml', import.meta.url), 'utf8');
  const cluster = await simulate(await example('conference'), { rules });
  const [ann, bob, eve] = ['ann', 'bob', 'eve'].map((name) =>
    cluster.phone(`sip:${name}@192.0.2.1`),
  );
  const room = 'sip:42@example.com';
  const event = ['Event', 'conference'] as const;
  const { status } = await eve!.send({ method: 'SUBSCRIBE', uri: room, headers: [event] });
  assert.equal(status, 200);
  const calls = [ann!.call(room)];
  await cluster.run(1_000);
  calls.push(bob!.call(room));
  await cluster.run(1_000);
  await calls[0]!.say(tone(500, 400));
  await calls[1]!.hear(tone(500, 300));
  assert.deepEqual(listed(eve!.requests.at(-1)?.body), [ann!.uri, bob!.uri]);

  cluster.kill(cluster.holderOf(calls[0]!));
  await cluster.run(5_000);
  const page = '/?ConferenceName=42';
  const participants = (await (await cluster.fetch(page)).json()) as { id: string }[];
  const socket = await cluster.webSocket(page);
  const kick = encodeURIComponent(participants[0]!.id);
  await cluster.fetch(`${page}&kick=${kick}`, { method: 'POST' });
  await cluster.run(1_000);
  assert.deepEqual(
    calls.map(({ state }) => state),
    ['ended', 'established'],
  );
  assert.deepEqual(listed(eve!.requests.at(-1)?.body), [bob!.uri]);
  assert.deepEqual(listed(socket.messages.at(-1)), [bob!.uri]);
});

it('the mailbox answers for whom does not, for three minutes, also when its instance dies', async () => {
  const cluster = await simulate(await example('voicemail'));
  const bob = cluster.phone('sip:bob@127.0.0.1:5091');
  const box = cluster.phone('sip:bob@127.0.0.1:5092');
  bob.whenCalled = 'ring';
  const call = cluster.phone('sip:ann@192.0.2.1').call('sip:bob@example.com');
  await cluster.run(19_000);
  assert.deepEqual([bob.calls[0]?.state, box.calls.length], ['ringing', 0]);
  await cluster.run(2_000);
  assert.deepEqual([call.state, box.calls[0]?.state], ['established', 'established']);
  cluster.kill(cluster.holderOf(call));
  await cluster.run(170_000);
  assert.equal(call.state, 'established');
  await cluster.run(12_000);
  assert.deepEqual([call.state, box.calls[0]?.state], ['ended', 'ended']);
});
