/*
 * Usage: node main.ts /etc/asterisk/manager.conf
 *
 * Tells the peers where each call of the local Asterisk goes on if that dies. A dial plan cannot do this, because it does
 * not see an attended transfer, a mute or a lock.
 */
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Manager } from './manager.ts';
import {
  isAnsweredLeg,
  lockActions,
  pointsOf,
  variables,
  type Endpoint,
  type Fields,
  type Snapshot,
} from './points.ts';

/** The pause between two snapshots after an event, and without one. */
const pauseMs = { min: 100, max: 1_000 };
const reconnectMs = 500;

const [file = '/etc/asterisk/manager.conf'] = process.argv.slice(2);
let lastReport = '';

function report(text: string): void {
  if (text !== lastReport) process.stderr.write(`${text}\n`);
  lastReport = text;
}

function open(): void {
  const socket = connect({ host: '127.0.0.1', port: 5038, noDelay: true });
  socket.on('connect', () => {
    serve(new Manager(socket)).catch((error: unknown) => socket.destroy(error as Error));
  });
  socket.on('error', ({ message }) =>
    report(`No resume points are being set (${message}). Check that Asterisk runs with ${file}.`),
  );
  socket.on('close', () => setTimeout(open, reconnectMs));
}

async function serve(manager: Manager): Promise<never> {
  const [, secret] =
    /^\[resume\][^[]*?^secret\s*=\s*([^\s;]+)/mu.exec(readFileSync(file, 'utf8')) ?? [];
  const { response } = await manager.send({ Action: 'Login', Username: 'resume', Secret: secret });
  if (response['Response'] !== 'Success') throw new Error('the login of "resume" has failed');
  report('Connected to Asterisk.');
  let sent = new Map<string, string>();
  let snapshot: Snapshot | undefined;
  for (;;) {
    const change = new Promise<void>((resolve) => void (manager.onEvent = resolve));
    const beganAtMs = performance.now();
    snapshot = await snapshotOf(manager, snapshot);
    // A snapshot of many channels takes long, and Asterisk needs its time for the calls.
    const restMs = Math.min(pauseMs.min + 4 * (performance.now() - beganAtMs), pauseMs.max);
    sent = await sendChanges(manager, pointsOf(snapshot), sent);
    await Promise.all(lockActions(snapshot).map((action) => manager.send(action)));
    await Promise.all([sleep(restMs), Promise.race([change, sleep(pauseMs.max)])]);
  }
}

async function snapshotOf(manager: Manager, former: Snapshot | undefined): Promise<Snapshot> {
  const list = async (action: Fields): Promise<readonly Fields[]> =>
    (await manager.send(action)).events;
  const channels = await list({ Action: 'Status', Variables: variables.join() });
  const rooms = await list({ Action: 'ConfbridgeListRooms' });
  const members = await Promise.all(
    rooms.map((room) => list({ Action: 'ConfbridgeList', Conference: room['Conference'] })),
  );
  const endpoints = await Promise.all(
    channels
      .filter(isAnsweredLeg)
      .map(
        async ({ Channel: name = '' }) =>
          [name, former?.endpoints.get(name) ?? (await endpointOf(manager, name))] as const,
      ),
  );
  return { channels, rooms, members: members.flat(), endpoints: new Map(endpoints) };
}

async function endpointOf(manager: Manager, channel: string): Promise<Endpoint> {
  const read = async (fields: Fields): Promise<string> =>
    (await manager.send({ Action: 'Getvar', ...fields })).response['Value'] ?? '';
  const first = await read({ Channel: channel, Variable: `ENDPOINT_OF_${channel}` });
  const name = first || channel.replace(/^PJSIP\/(.*)-\w+$/u, '$1');
  const [context = '', webrtc = '', transfer] = await Promise.all(
    ['context', 'webrtc', 'allow_transfer'].map((it) =>
      read({ Variable: `PJSIP_ENDPOINT(${name},${it})` }),
    ),
  );
  return {
    name,
    context,
    isBrowser: ['yes', 'true'].includes(webrtc),
    mayTransfer: transfer === 'true',
  };
}

/** Returns the points that the peers have been told. */
async function sendChanges(
  manager: Manager,
  points: Map<string, string>,
  sent: ReadonlyMap<string, string>,
): Promise<Map<string, string>> {
  const changed = [...points].filter(([channel, point]) => sent.get(channel) !== point);
  const notify = async ([channel, point]: [string, string]): Promise<void> => {
    const headers = ['Event=sailring', `X-Sailring-Resume=${point}`];
    const { response } = await manager.send({
      Action: 'PJSIPNotify',
      Channel: channel,
      Variable: headers,
    });
    if (response['Response'] === 'Success') return;
    points.delete(channel);
    if (response['Message']?.startsWith('Invalid/unknown command'))
      report('No resume points are being set. Load res_pjsip_notify.so in Asterisk.');
  };
  await Promise.all(changed.map(notify));
  return points;
}

open();
