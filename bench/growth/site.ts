import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { tableLimits } from '../../src/cluster/tables/limits.ts';
import type { UserAgent, UserAgentOptions } from '../../src/testing/user-agent.ts';
import { keyOptions } from '../../test/sim/keys.ts';
import { Simulation } from '../../test/sim/simulation.ts';
import { RoomClient, RoomServers } from '../../test/sim/web-rooms.ts';

/** The size of a simulated cluster. */
export interface Size {
  readonly peers: number;
  /** The number of calls, and also of WebSockets, that stay open during the measurements. */
  readonly open: number;
}

/** The cost of one operation to the whole cluster. */
export interface Cost {
  readonly frames: number;
  readonly cpuUs: number;
}

/** The virtual time between two operations. */
const paceMs = 2;
/** The longest virtual time that an operation may take. */
const completionMsMax = 5_000;
/** The virtual time between two checks for completed operations. */
const checkMs = 50;

/** A registrar lists the binding in its response, without which no peer would store the registration. */
const reply: UserAgentOptions['reply'] = ({ method }) =>
  method === 'REGISTER'
    ? { status: 200, headers: [['Contact', '<sip:phone@198.51.100.1>']] }
    : undefined;

/** A simulated cluster of real cores, with as many servers as peers, on which operations are counted. */
export class GrowthSite {
  readonly #simulation: Simulation;
  readonly #phone: UserAgent;
  readonly #open: number;
  #rooms = 0;
  #visits = 0;
  #frames = 0;
  /** For each operation in progress, a check of whether it has completed. */
  #pending: (() => boolean)[] = [];

  constructor({ peers, open }: Size, mode: 'sidecar' | 'remote') {
    const list = Array.from({ length: peers }, (_, at) => ({
      name: `s${at + 1}`,
      sip: `10.0.2.${at + 1}:5080`,
      http: `10.0.2.${at + 1}:8080`,
    }));
    const remote = mode === 'remote' ? { application: undefined, instances: { list } } : {};
    this.#simulation = new Simulation(
      {
        seed: 1,
        peers,
        sprayer: 'per-packet',
        countsRequests: true,
        config: () => ({
          ...remote,
          http: { affinityKeys: ['room'] },
        }),
        ...keyOptions('private header'),
      },
      new RoomServers(),
    );
    this.#open = open;
    this.#phone = this.#simulation.phone();
    for (const { core } of this.#simulation.running) {
      Object.assign(this.#simulation.servers.agentOf(core.instance).options, { reply });
      core.membership.start();
      core.monitor.start({ version: 'bench', notices: () => [] });
    }
    for (let count = 0; count < open; count++) {
      this.#call([], false);
      this.#connect(++this.#rooms, false);
      this.#run(paceMs);
    }
    this.#complete();
  }

  /** Returns the mean cost of an operation, which includes the work of the simulated network, phones and servers. */
  async measure(count: number, operation: () => void | Promise<void>): Promise<Cost> {
    const [frames, before] = [this.#frames, process.threadCpuUsage()];
    for (let done = 0; done < count; done++) {
      await operation();
      this.#run(paceMs);
    }
    this.#complete();
    // The acknowledgements and the changes that were not urgent belong to the operations too.
    this.#run(2 * tableLimits.batchMs);
    const { user, system } = process.threadCpuUsage(before);
    const [defect] = this.#simulation.running.flatMap(({ defects }) => defects);
    if (defect !== undefined) throw new Error('a simulated peer has failed', { cause: defect });
    return { frames: (this.#frames - frames) / count, cpuUs: (user + system) / count };
  }

  /** Places a call and hangs it up. */
  call(isKeyed: boolean): void {
    this.#call(isKeyed ? [`Room-Id: ${++this.#rooms}`] : [], true);
  }

  /** Places a call that the server rejects. */
  rejectedCall(): void {
    const call = this.#phone.call({ uri: 'sip:busy@example.com' });
    call.start();
    this.#pending.push(() => call.state === 'refused');
  }

  /** Places a call to a room that has an open WebSocket, and hangs it up. */
  callToOpenRoom(): void {
    this.#call([`Room-Id: ${1 + (this.#visits++ % this.#open)}`], true);
  }

  /** Places a call with a routing key that rings before it is answered, so that no two of its events share a frame. */
  ringingCall(): void {
    const headers = [`Room-Id: ${++this.#rooms}`];
    const call = this.#phone.call({ uri: 'sip:ring@example.com', headers });
    const { clock, servers, running } = this.#simulation;
    call.start();
    clock.after(3 * tableLimits.batchMs, () => {
      const names = [...running[0]!.view.instances.keys()];
      for (const name of names) servers.agentOf(name).incoming.get(call.callId)?.answer();
    });
    this.#pending.push(() => {
      if (call.state === 'established') call.bye();
      return call.state === 'ended';
    });
  }

  /** @param isRepeated whether one of the last few routing keys registers again */
  register(isRepeated = false): void {
    const room = isRepeated ? this.#rooms - (this.#visits++ % 10) : ++this.#rooms;
    const request = this.#phone.single('REGISTER', [`Room-Id: ${room}`]);
    this.#pending.push(() => request.status() === 200);
  }

  /** Opens the first WebSocket of a room and closes it. */
  webSocket(): void {
    this.#connect(++this.#rooms, true);
  }

  /** Makes all peers learn that one peer is suspect, and then that it is alive. */
  suspicion(): void {
    this.#simulation.suspect('p2', 500);
    this.#run(1_000);
  }

  async overview(): Promise<void> {
    const { world, monitor } = this.#simulation.peer('p1').core;
    const overview = overviewSource({ ...world, monitor })({ hasHistory: true });
    this.#run(checkMs);
    await overview;
  }

  idleSecond(): void {
    this.#run(1_000 - paceMs);
  }

  #call(headers: readonly string[], hangsUp: boolean): void {
    const call = this.#phone.call({ uri: 'sip:answer@example.com', headers });
    call.start();
    this.#pending.push(() => {
      if (!hangsUp) return call.state === 'established';
      if (call.state === 'established') call.bye();
      return call.state === 'ended';
    });
  }

  #connect(room: number, leaves: boolean): void {
    const client = new RoomClient(this.#simulation, room, 'websocket', false);
    client.connect();
    this.#pending.push(() => {
      if (client.instance === undefined) return false;
      if (leaves) client.leave();
      return true;
    });
  }

  #complete(): void {
    for (let waitedMs = 0; this.#pending.length > 0; waitedMs += checkMs) {
      if (waitedMs > completionMsMax)
        throw new Error(`${this.#pending.length} simulated operations have failed`);
      this.#pending = this.#pending.filter((isComplete) => !isComplete());
      this.#run(checkMs);
    }
  }

  #run(durationMs: number): void {
    const { clock, trace } = this.#simulation;
    clock.run(durationMs);
    for (const { leg } of trace.hops) if (leg === 'link') this.#frames++;
    trace.hops.length = 0;
  }
}
