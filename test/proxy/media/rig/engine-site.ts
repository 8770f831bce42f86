import assert from 'node:assert/strict';
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import {
  decodeDatagram,
  encodeDatagram,
  listOf,
  textOf,
} from '../../../../src/proxy/media/ng-codec.ts';
import type { SipMessage } from '../../../../src/protocol/sip/index.ts';
import { freeSipPorts } from '../../../support/free-port.ts';
import { LoopbackSite } from '../../../support/loopback-site.ts';
import type { SiteProcess } from '../../../support/namespace-site.ts';
import { startPeerHere } from '../../../support/peer-here.ts';
import { findTool } from '../../../support/tools.ts';
import { bind, type Stream } from './stream.ts';
import { bodyOf, Party, type Leg } from './party.ts';

/** Two peers in this process, two real engines, a phone and a server, all on loopback addresses of their own. */
export class EngineSite extends LoopbackSite {
  phone!: Party;
  server!: Party;
  /** The URI under which the phone calls the server. */
  uri = '';
  readonly #network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`;
  readonly #engines = new Map<number, SiteProcess>();
  readonly #admins: string[] = [];

  async open(t: TestContext, media = {}, listenerKeys = {}): Promise<void> {
    const ports = await freeSipPorts(4);
    const [address, network] = ['127.0.0.1', this.#network];
    this.phone = new Party(await bind(`${network}.10`), ports.slice(0, 2));
    this.server = new Party(await bind(`${network}.20`), ports.slice(2));
    this.uri = `sip:100@${address}:${ports[0]}`;
    await Promise.all([1, 2].map((number) => this.startEngine(number)));
    const seeds: string[] = [];
    for (const at of [0, 1]) {
      const { gossip, admin } = await startPeerHere(t, `p${at}`, {
        gossip: { seeds },
        application: undefined,
        instances: { list: [{ name: 'server', sip: this.server.address }] },
        sip: {
          publicAddress: `${address}:${ports[0]}`,
          listeners: [{ transport: 'udp', address, port: ports[at], ...listenerKeys }],
          internal: { address, port: ports[at + 2] },
          // The parties retransmit only late, so the peers must shed nothing on a busy machine.
          overload: { windows: false, eventLoopDelayMs: 0 },
          protection: { allow: ['127.0.0.0/8'] },
        },
        media: {
          engines: [1, 2].map((number) => ({
            name: `rtp-${number}`,
            address: `${network}.2${number}:2223`,
          })),
          interfaces: { outside: 'public', inside: 'private' },
          ...media,
        },
      });
      seeds.push(gossip);
      this.#admins.push(admin);
      await this.until('the peer is ready', async () => (await fetch(`${admin}/readyz`)).ok);
    }
  }

  async startEngine(number: number): Promise<void> {
    const [outside, inside] = [1, 2].map((side) => `${this.#network}.${side}${number}`);
    const engine = this.start('', findTool('rtpengine')!, [
      ...['-f', '-E', '--config-file=none', '--table=-1', '--num-threads=2', '--log-level=4'],
      ...[
        `--interface=public/${outside}`,
        `--interface=private/${inside}`,
        `--listen-ng=${inside}:2223`,
      ],
      ...['--port-min=61000', '--port-max=65000'],
    ]);
    this.#engines.set(number, engine);
    await this.until('rtpengine replies', async () => (await this.#callsAt(number)) !== undefined);
  }

  /** Each peer notices a recovered engine by its own ping. Until then, the peers may choose different engines for one offer. */
  async enginesAreUp(): Promise<void> {
    for (const admin of this.#admins)
      await this.until('the peer uses both engines', async () => {
        const metrics = await (await fetch(`${admin}/metrics`)).text();
        return metrics.match(/^sailring_media_engine_up\{.*\} 1$/gmu)?.length === 2;
      });
  }

  /** Kills the engine whose address is in an SDP, and returns its number. */
  async killEngine(sdp: string): Promise<number> {
    const number = Number(/c=.*(\d)/u.exec(sdp)![1]);
    const { child } = this.#engines.get(number)!;
    this.#engines.delete(number);
    child.kill('SIGKILL');
    await once(child, 'exit');
    return number;
  }

  async calls(): Promise<string[]> {
    const lists = await Promise.all(
      [...this.#engines.keys()].map((number) => this.#callsAt(number)),
    );
    return lists.flatMap((list) => list ?? 'no reply');
  }

  async released(callId?: string): Promise<void> {
    const isLeft = (call: string): boolean => call === (callId ?? call) || call === 'no reply';
    await this.until(
      'the ports are released',
      async () => !(await this.calls()).some(isLeft),
      20_000,
    );
  }

  other(party: Party): Party {
    return party === this.phone ? this.server : this.phone;
  }

  /** Sends a request, and returns it as the other party receives it. */
  async send(party: Party, ...parts: Parameters<Party['request']>): Promise<SipMessage> {
    const request = party.request(...parts);
    const taken = this.other(party).take(request);
    return this.#checked(party, await repeatedUntil(taken, () => party.repeat(request)));
  }

  /** Sends a response, and returns it as the other party receives it. */
  async respond(party: Party, ...parts: Parameters<Party['respond']>): Promise<SipMessage> {
    party.respond(...parts);
    const taken = this.other(party).take(parts[0], parts[1]);
    return this.#checked(party, await repeatedUntil(taken, () => party.respond(...parts)));
  }

  /** Exchanges an offer and an answer in one transaction, and connects the streams. */
  async negotiate(
    party: Party,
    leg: Leg,
    method: string,
    own: Stream[],
    theirs: Stream[],
  ): Promise<[SipMessage, SipMessage]> {
    const other = this.other(party);
    const request = await this.send(party, leg, method, party.sdp(...own));
    theirs.forEach((stream, at) => stream.connect(bodyOf(request), at));
    const response = await this.respond(other, request, 200, other.sdp(...theirs));
    own.forEach((stream, at) => stream.connect(bodyOf(response), at));
    return [request, response];
  }

  async hear(one: Stream, other: Stream): Promise<void> {
    one.heard = other.heard = '';
    const isHeard = (): boolean => {
      if (one.heard === other.said && other.heard === one.said) return true;
      one.talk();
      other.talk();
      return false;
    };
    await this.until('media flows in both directions', isHeard, 20_000);
  }

  /** Sends media until the engine has stopped learning the sources of both parties. */
  async talkUntilConfirmed(callId: string, one: Stream, other: Stream): Promise<void> {
    await this.until('the engine has confirmed both sources', async () => {
      await this.hear(one, other);
      const query = { command: 'query', 'call-id': callId };
      const replies = await Promise.all([1, 2].map((number) => this.#command(number, query)));
      const text = replies.map((reply) => encodeDatagram('', reply ?? {}).toString()).join();
      return text.split('9:confirmed').length > 2;
    });
  }

  async hangUp(party: Party, leg: Leg): Promise<void> {
    await this.respond(this.other(party), await this.send(party, leg, 'BYE'), 200);
    await this.released(leg.callId);
  }

  /** Each SDP may name only an engine's interface on the side of its receiver. */
  #checked(sender: Party, message: SipMessage): SipMessage {
    const expected = sender === this.phone ? /\.2[12]$/u : /\.1[12]$/u;
    for (const address of bodyOf(message).match(/127\.[\d.]+/gu) ?? [])
      assert.match(address, expected, message.bytes.toString());
    assert.equal(Number(message.header('content-length')), message.body.length);
    return message;
  }

  async #callsAt(number: number): Promise<string[] | undefined> {
    const reply = await this.#command(number, { command: 'list' });
    const isTrial = (call: string): boolean => call.startsWith('sailring-trial-');
    return (
      reply &&
      listOf(reply['calls'])
        .map(textOf)
        .filter((call) => !isTrial(call))
    );
  }

  async #command(number: number, command: Record<string, string>) {
    const socket = await bind('127.0.0.1');
    socket.send(encodeDatagram(randomUUID(), command), 2223, `${this.#network}.2${number}`);
    const [reply] = (await once(socket, 'message', { signal: AbortSignal.timeout(500) }).catch(
      () => [],
    )) as [Buffer?];
    socket.close();
    return reply && decodeDatagram(reply);
  }
}

/** A peer that a busy machine has paused drops old UDP messages, and relies on their retransmission. */
function repeatedUntil(taken: Promise<SipMessage>, repeat: () => void): Promise<SipMessage> {
  const timer = setInterval(repeat, 3_000);
  return taken.finally(() => clearInterval(timer));
}
