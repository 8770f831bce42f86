/* Derives the resume point of each call from what Asterisk is doing with it. asterisk/resume.conf reads these points. */

/** The fields of an event of the Asterisk Manager Interface, with the channel variables among them. */
export type Fields = Readonly<Record<string, string | undefined>>;

export interface Snapshot {
  /** The events of the actions Status, ConfbridgeListRooms and ConfbridgeList. */
  readonly channels: readonly Fields[];
  readonly rooms: readonly Fields[];
  readonly members: readonly Fields[];
  /** The endpoint at which each answered leg has begun, by the name of its channel. */
  readonly endpoints: ReadonlyMap<string, Endpoint>;
}

export interface Endpoint {
  readonly name: string;
  readonly context: string;
  readonly isBrowser: boolean;
  readonly mayTransfer: boolean;
}

/** The channel variables that a snapshot must have. */
export const variables = ['NO_RESUME', 'RESUMED_ROOM', 'GROUP(locked)', 'CHANNEL(onhold)'];

/** The time for which a locked room waits for further members after a recovery. ConfBridge's own lock would keep them out. */
const returnSeconds = 10;

interface Place {
  readonly destination: 'call' | 'room' | 'queue' | 'echo';
  /** The routing keys of rooms and queues are those of rules.xml, so that new callers meet the recovered ones. */
  readonly key: string;
  readonly details: readonly string[];
}

export function isAnsweredLeg({ Channel: name = '', ChannelStateDesc: state }: Fields): boolean {
  return name.startsWith('PJSIP/') && state === 'Up';
}

/** Returns the value of X-Sailring-Resume for each answered channel, by its name. */
export function pointsOf(snapshot: Snapshot): Map<string, string> {
  const places = new Places(snapshot);
  const points = new Map<string, string>();
  for (const channel of snapshot.channels) {
    const { Channel: name = '', Context: context } = channel;
    const endpoint = snapshot.endpoints.get(name);
    if (endpoint === undefined) continue;
    const place = channel['NO_RESUME'] ? undefined : places.of(channel);
    // A recovered call keeps its former point until it has found its place again.
    const isReturning = context === 'resume';
    if (place !== undefined) points.set(name, pointAt(place, endpoint, channel['CallerIDNum']));
    else if (!isReturning) points.set(name, 'none');
  }
  return points;
}

/** Returns the actions that lock a recovered room again, and that remove whoever has dialled in before its members were back. */
export function lockActions({ channels, rooms, members }: Omit<Snapshot, 'endpoints'>): Fields[] {
  const byRoom = Map.groupBy(channels, (it) => it['GROUP(locked)'] ?? '');
  byRoom.delete('');
  return [...byRoom].flatMap(([room, returned]): Fields[] => {
    const names = returned.map((it) => it['Channel']);
    const isOpen = rooms.some((it) => it['Conference'] === room && it['Locked'] !== 'Yes');
    const kicks = members
      .filter((it) => isOpen && it['Conference'] === room && !names.includes(it['Channel']))
      // A member that has returned during the snapshot is not among its channels yet.
      .filter((it) => it['Context'] !== 'resume')
      .map((it) => ({ Action: 'ConfbridgeKick', Conference: room, Channel: it['Channel'] }));
    if (returned.some((it) => Number(it['Seconds']) < returnSeconds)) return kicks;
    const release = { Action: 'Setvar', Variable: 'GROUP(locked)', Value: '' };
    const lock = { Action: 'ConfbridgeLock', Conference: room };
    return [lock, ...kicks, ...names.map((name) => ({ ...release, Channel: name }))];
  });
}

class Places {
  readonly #channels: ReadonlyMap<string | undefined, Fields>;
  readonly #members: ReadonlyMap<string | undefined, Fields>;
  readonly #bridges: ReadonlyMap<string | undefined, readonly Fields[]>;
  readonly #lockedRooms: ReadonlySet<string | undefined>;

  constructor({ channels, rooms, members }: Snapshot) {
    const bridged = channels.filter((it) => it['BridgeID']);
    this.#channels = new Map(channels.map((it) => [it['Channel'], it]));
    this.#members = new Map(members.map((it) => [it['Channel'], it]));
    this.#bridges = Map.groupBy(bridged, (it) => it['BridgeID']);
    this.#lockedRooms = new Set([
      // Only a moderator can make a room mute its newcomers, so such a room comes back locked.
      ...rooms
        .filter((it) => it['Locked'] === 'Yes' || it['Muted'] === 'Yes')
        .map((it) => it['Conference']),
      ...channels.map((it) => it['GROUP(locked)']),
    ]);
  }

  /** Follows a leg through its bridges and Local channels to a room, an application or another leg. */
  of(leg: Fields, channel: Fields = leg): Place | undefined {
    const member = this.#members.get(channel['Channel']);
    if (channel['Application'] === 'ConfBridge') return member && this.#roomOf(channel, member);
    const bridged = this.#bridges.get(channel['BridgeID']);
    if (bridged === undefined) return applicationOf(channel);
    if (bridged.length !== 2) return undefined;
    const other = bridged.find((it) => it !== channel)!;
    const [, local, half] = /^(Local\/.*;)([12])$/u.exec(other['Channel']!) ?? [];
    if (local === undefined)
      return isAnsweredLeg(other) && !other['NO_RESUME'] ? callOf(leg, other) : undefined;
    const next = this.#channels.get(local + (half === '1' ? '2' : '1'));
    return next && this.of(leg, next);
  }

  #roomOf(channel: Fields, member: Fields): Place {
    const room = member['Conference']!;
    // resume.conf passes the user profile as a template, so it is missing from the arguments.
    const data = channel[channel['Context'] === 'resume' ? 'RESUMED_ROOM' : 'Data'];
    const locked = this.#lockedRooms.has(room) ? 'Yes' : 'No';
    const details = [data, locked, member['Muted'], member['Admin'], member['MarkedUser']];
    return { destination: 'room', key: `room-${room}`, details: details.map((it) => it ?? '') };
  }
}

function applicationOf({ Application: application, Data: data = '' }: Fields): Place | undefined {
  if (application === 'Echo') return { destination: 'echo', key: '', details: [] };
  if (application !== 'Queue') return undefined;
  const [queue = ''] = data.split(',');
  return { destination: 'queue', key: `queue-${queue}`, details: [queue] };
}

/** The ID of a bridge is a UUID, whereas those of channels can be the same at two Asterisks. */
function callOf(leg: Fields, other: Fields): Place {
  const [id = ''] = [leg, other].map((it) => it['BridgeID'] ?? '').sort();
  // Asterisk marks the channel that gets the music, and not the one whose phone holds the call.
  const details = other['CHANNEL(onhold)'] === '1' ? [id, 'holds'] : [id];
  return { destination: 'call', key: `call-${id}`, details };
}

/** The kind selects the endpoint in pjsip-recovered.conf. */
function kindOf({ context, isBrowser, mayTransfer }: Endpoint): string {
  if (context === 'from-carrier') return 'trunk';
  if (context === 'from-cluster') return 'hop';
  return (isBrowser ? 'browser' : 'phone') + (mayTransfer ? '' : '-no-transfer');
}

function pointAt({ destination, key, details }: Place, endpoint: Endpoint, number = ''): string {
  const fields = [
    kindOf(endpoint),
    endpoint.name,
    /^\+?\d{1,20}$/u.test(number) ? number : '',
    ...details,
  ];
  return `${destination}/${encoded(key)}/${fields.map(encoded).join('~')}`;
}

function encoded(text: string): string {
  return encodeURIComponent(text).replaceAll(
    /[()~']/gu,
    (it) => `%${Buffer.from(it).toString('hex')}`,
  );
}
