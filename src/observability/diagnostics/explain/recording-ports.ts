import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import type { Engines } from '../../../proxy/media/engines.ts';
import { hostPortOf } from '../../../proxy/sip-proxy/outgoing/next-hop.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { PipelineOptions, PipelinePorts } from '../../../proxy/sip-proxy/ports.ts';
import type { SipDestination, SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { Outcome } from './explanation.ts';
import type { Query } from '../../../cluster/messages/index.ts';

/** The read-only queries that a dry run makes about links, number lookups and sessions. */
export interface Surroundings {
  /** The name of this peer. */
  readonly self: string;
  /** Returns whether this peer could deliver a request to the instance now. */
  readonly isReached: (instance: string) => boolean;
  readonly isSilent: (instance: string) => boolean;
  /** Resolves when the lookup of a phone number for the rules has succeeded or failed. */
  readonly numberKnown: (number: string) => Promise<void>;
  /** Asks an instance for the primary of a module's session, to which it would forward a request. */
  readonly primaryAt?: (instance: string, digest: KeyDigest) => Promise<string | undefined>;
  /** Omitted without `media`. */
  readonly engines?: Pick<Engines, 'ranked'>;
}

/** Returns the states of other peers for a dry run, which must start no probe, search or timeout. */
export function dryPresence({ isSilent }: Surroundings): PipelineOptions['presence'] {
  return {
    ofInstance: (instance) => (isSilent(instance) ? 'silent' : 'up'),
    ofLink: () => 'up',
    ofFlows: () => 'awaited',
    wayTo: (peer) => peer,
    awaitDetour: () => false,
    latestLinkTo: () => 0,
    awayPeers: () => [],
    isInMinority: () => false,
    hiddenPeers: () => [],
    seemsDead: () => false,
    mayResume: () => false,
    silenceOf: () => 'none',
    waitsForSip: isSilent,
  };
}

/** Pipeline ports that send nothing and record where the request would have gone. */
export class RecordingPorts implements PipelinePorts {
  readonly #surroundings: Surroundings;
  readonly #passedOver: string[] = [];
  readonly #queried = new Set<string>();
  readonly #defects: unknown[] = [];
  #waits: (() => void | Promise<void>)[] = [];
  outcome: Outcome | undefined;
  /** The digest of the request's routing key, or an empty string if none was needed. */
  digest: KeyDigest = noDigest;

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
  }

  /** The peers that would have been queried if the request had really been routed. */
  get queried(): readonly string[] {
    return [...this.#queried];
  }

  /**
   * Resumes the request after each query or lookup until it has an outcome. Rejects if the pipeline hit an internal
   * error.
   */
  async settle(): Promise<void> {
    while (this.#waits.length > 0) {
      for (const resume of this.#waits.splice(0)) await resume();
    }
    const [cause] = this.#defects;
    if (cause !== undefined) throw new Error('the request could not be decided', { cause });
  }

  deliver(_message: Buffer, { instance, reason, keyDigest }: Envelope): boolean {
    this.digest = keyDigest;
    if (!this.#surroundings.isReached(instance)) {
      this.#passedOver.push(instance);
      return false;
    }
    this.outcome = { kind: 'instance', instance, by: reason, passedOver: this.#passedOver };
    return true;
  }

  answer(_flow: string, _target: unknown, response: { status: number; text: string }): void {
    const [line = ''] = response.text.split('\r\n', 1);
    const reason = line.split(' ').slice(2).join(' ');
    this.outcome = { kind: 'answer', status: response.status, reason };
  }

  sendOnFlow(flow: string, target: SipTarget | undefined): boolean {
    return this.relayToFlow(this.#surroundings.self, flow, target);
  }

  relayToFlow(peer: string, flow: string, target: SipTarget | undefined): boolean {
    this.outcome = { kind: 'client', peer, at: target === undefined ? flow : hostPortOf(target) };
    return true;
  }

  /** Records the host name without resolving it, because the name is enough for the explanation. */
  resolve({ host, port }: SipDestination): void {
    this.outcome = { kind: 'outside', host: port === undefined ? host : `${host}:${port}` };
  }

  send(target: SipTarget): void {
    this.outcome = { kind: 'outside', host: hostPortOf(target) };
  }

  /**
   * Records a query to another peer and replies "not found" without sending it. A real query could create a transaction
   * directory entry at that peer.
   */
  query(
    peers: readonly string[],
    _query: Query,
    answered: (assignment: Assignment | undefined) => void,
  ): void {
    for (const peer of peers) this.#queried.add(peer);
    this.#waits.push(() => answered(undefined));
  }

  numberKnown(number: string): Promise<void> {
    const known = this.#surroundings.numberKnown(number);
    // The pipeline starts waiting for this lookup's promise before `settle` does, so the pipeline also resumes first.
    this.#waits.push(() => known);
    return known;
  }

  /**
   * Stores an internal error for {@link settle} to throw, because the caller may be a callback with no error handler.
   */
  defect(error: unknown): void {
    this.#defects.push(error);
  }

  returnRequest(): boolean {
    return false;
  }

  relayResponse(): boolean {
    return false;
  }

  keepResponse(): void {
    // A dry run gets no responses.
  }

  deliverResponse(): boolean {
    return false;
  }

  notify(): void {
    // A dry run sends no notifications to other peers.
  }
}
