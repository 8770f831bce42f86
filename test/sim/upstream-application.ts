import { parseSipMessage } from '../../src/protocol/sip/index.ts';
import type { Hosted, SimulatedPeer } from '../../src/testing/peer.ts';
import { byUser, UserAgent } from '../../src/testing/user-agent.ts';

type Peer = SimulatedPeer<UserAgent>;

/** The one-way delay between a peer and a SIP server. No datagram is lost on this path. */
const latencyMs = 0.2;

/**
 * The SIP servers of a simulation: one for each instance in sidecar mode, and the remote servers. A server that is
 * `down`, `unreachable` or `silent` sends nothing, but keeps its calls for when it returns.
 */
export class SipServers {
  /** The instances to which sending fails at once, as on a closed TCP connection. */
  readonly down = new Set<string>();
  /** The instances to which sending fails a moment later, as with an ICMP port unreachable. */
  readonly unreachable = new Set<string>();
  /** The instances whose server receives nothing and causes no error, as behind a firewall that drops packets. */
  readonly silent = new Set<string>();
  /** The peers to which the port of every server looks closed, as behind a firewall that rejects packets. */
  readonly rejectedPeers = new Set<string>();
  /** The instances whose server responds with 503 to probes and to initial requests. */
  readonly rejecting = new Set<string>();
  /** Whether a sidecar server outlives its peer, and other peers can reach it and so adopt it. */
  areAdoptable = false;
  readonly #agents = new Map<string, UserAgent>();
  readonly #peers: Peer[] = [];
  /** The peer that last delivered each transaction, by branch. A server responds to that source (RFC 3581). */
  readonly #sources = new Map<string | undefined, Peer>();

  /** Returns the SIP server of an instance. */
  agentOf(instance: string): UserAgent {
    return this.#agents.get(instance)!;
  }

  /** Connects a peer or worker process to its own server and to the remote servers of its configuration. */
  host(peer: Peer): Hosted<UserAgent> {
    const { config, instance: own } = peer.core;
    const { clock } = peer.environment;
    this.#peers.push(peer);
    const isFirstWorker = peer.name === own;
    const [inside] = peer.internal.own.split(':');
    const isRestart = this.areAdoptable && this.#agents.has(own);
    if (isFirstWorker && !isRestart) this.#start(own, `${inside}:5080`, peer);
    for (const { name, sip } of config.instances.list) {
      if (!this.#agents.has(name)) this.#start(name, `${sip!.host}:${sip!.port}`, peer);
    }
    const application = this.#agents.get(own)!;
    return {
      application,
      take: (message, hop, instance) => {
        if (this.down.has(instance) || this.rejectedPeers.has(peer.name)) return false;
        if (hop.message?.isRequest === true) this.#sources.set(hop.message.topVia?.branch, peer);
        clock.after(latencyMs, () => {
          if (!peer.isRunning) hop.fate = 'lost';
          else if (this.unreachable.has(instance)) {
            hop.fate = 'refused';
            peer.run(() => peer.serverSockets.refused(message, instance));
          } else if (this.silent.has(instance)) hop.fate = 'lost';
          else this.#agents.get(instance)!.receive(Buffer.from(message));
        });
        return true;
      },
      probe: (instance) => {
        const isClosed = this.down.has(instance) || this.unreachable.has(instance);
        if (isClosed || !this.#reaches(peer, instance)) return 'refused';
        if (this.silent.has(instance) || this.agentOf(instance).isStopped) return 'silent';
        return this.rejecting.has(instance) ? 503 : 200;
      },
      // A server outlives a worker process, but dies with a peer that has only one.
      stop: () => {
        if (config.others === undefined && !this.areAdoptable) application.stop();
      },
    };
  }

  #reaches({ core, name: peer }: Peer, instance: string): boolean {
    if (this.rejectedPeers.has(peer)) return false;
    const isRemote = core.config.instances.list.some(({ name }) => name === instance);
    return this.areAdoptable || isRemote || core.instance === instance;
  }

  #start(instance: string, own: string, first: Peer): void {
    const { clock, random } = first.environment;
    const [address = '', port] = own.split(':');
    const source = { transport: 'UDP', address, port: Number(port), flow: 'a0' } as const;
    const send = (message: Buffer, to: string): void => {
      if ([this.down, this.unreachable, this.silent].some((failed) => failed.has(instance))) return;
      const peers = this.#peers.filter((peer) => peer.isRunning && this.#reaches(peer, instance));
      const parsed = parseSipMessage(message);
      const response = parsed.ok && !parsed.message.isRequest ? parsed.message : undefined;
      const sender = response && this.#sources.get(response.topVia?.branch);
      const peer =
        peers.find((it) => it === sender) ?? peers.find((it) => it.internal.own === to) ?? peers[0];
      clock.after(latencyMs, () => {
        peer?.run(() => {
          const { serverSockets, internal: listener } = peer;
          if (!peer.traceSent(message, instance)) serverSockets.receiveResponse(message, instance);
          else serverSockets.receiveRequest(message, { ...source, listener }, instance);
        });
      });
    };
    const agent = new UserAgent({
      name: `${instance}-app`,
      clock,
      random,
      address: own,
      proxy: first.internal.own,
      behaviour: (request) => (this.rejecting.has(instance) ? 503 : byUser(request)),
      sendRequest: send,
      sendResponse: send,
    });
    this.#agents.set(instance, agent);
  }
}
