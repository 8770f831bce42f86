import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tone } from 'sailring/audio';
import { simulate, type Call, type Cluster } from 'sailring/testing';
import { createApplication } from './main.ts';
import { transcribe } from './speech.ts';

const prompt = (name: string): URL => new URL(`prompts/${name}.wav`, import.meta.url);

async function start(): Promise<Cluster> {
  const cluster = await simulate(createApplication);
  cluster.webSocketServer('ws://127.0.0.1:8080/speech', transcribe);
  return cluster;
}

async function choose(cluster: Cluster, key: string, user = 'ann'): Promise<Call> {
  const call = cluster.phone(`sip:${user}@192.0.2.1`).call('sip:line@example.com');
  await call.hear(prompt('menu'));
  await call.press(key);
  return call;
}

/** Plays the caller's part until the line has asked for the time. */
async function giveReason(cluster: Cluster, user?: string): Promise<Call> {
  const call = await choose(cluster, '1', user);
  await call.hear(prompt('reason'));
  await cluster.run(500);
  await call.say(tone(300, 2_000));
  await call.hear(prompt('time'));
  return call;
}

const bookings = (cluster: Cluster): string[] =>
  cluster.logs.map(({ message }) => message).filter((message) => message.startsWith('booked'));

test('a booking goes on after a crash in the middle of its keys', async () => {
  const cluster = await start();
  const call = await giveReason(cluster);
  await call.press('14');
  cluster.kill(cluster.holderOf(call));
  await cluster.run(4_000);
  await call.press('09');
  await call.hear(prompt('booked'));
  await cluster.run(1_000);
  assert.deepEqual(bookings(cluster), ['booked day 14 at 09: 2 seconds of speech']);
  assert.equal(call.state, 'ended');
});

test('an hour is booked once, and the next caller chooses another', async () => {
  const cluster = await start();
  const ann = await giveReason(cluster);
  await ann.press('1409');
  await ann.hear(prompt('booked'));
  const bob = await giveReason(cluster, 'bob');
  for (const [keys, reply] of [
    ['1409', 'taken'],
    ['1499', 'invalid'],
    ['1410', 'booked'],
  ] as const) {
    await bob.press(keys);
    await bob.hear(prompt(reply));
    await cluster.run(100);
  }
  assert.equal(bookings(cluster).length, 2);
});

test('the desk hears of the caller first, and then the two hear each other', async () => {
  const cluster = await start();
  const phone = cluster.phone('sip:desk@127.0.0.1:5094');
  const call = await choose(cluster, '2');
  await cluster.run(100);
  const desk = phone.calls[0]!;
  await desk.hear(prompt('caller'));
  assert.equal(call.hasHeard(prompt('caller')), false);
  await desk.press('1');
  await cluster.run(500);
  await desk.say(tone(700, 500));
  await call.hear(tone(700, 400));
  await call.say(tone(900, 500));
  await desk.hear(tone(900, 400));
});

test('the caller is told if the desk is busy', async () => {
  const cluster = await start();
  cluster.phone('sip:desk@127.0.0.1:5094').whenCalled = 486;
  const call = await choose(cluster, '2');
  await call.hear(prompt('unavailable'));
});
