import type { KeyDigest } from '../../../base/key-digest.ts';
import { callName } from '../../../cluster/calls/call-names.ts';
import type { Silence } from '../../../cluster/presence/index.ts';
import { acceptsNewSessions } from '../../../cluster/view/index.ts';
import { locateKnown } from '../../../cluster/routing/locate.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import { dialsEmergency } from '../emergency-call.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import type { KeyMove, KeyMoves } from './key-moves.ts';
import { hasRegisteredElsewhere } from './stakes.ts';

interface BondTools {
  readonly options: PipelineOptions;
  readonly keyMoves: KeyMoves;
}

/** Keeps one attempt of a call at the instance of its routing key, until it is known that the call may leave. */
export class KeyBond {
  /** An emergency call leaves `alone`. Any other call leaves `with-key`, so it can go to only one instance. */
  release: 'alone' | 'with-key' | undefined;
  /** Whether the routing key has gone back to the instance of the first attempt; undefined until that has been tried. */
  isBack: boolean | undefined;
  readonly #digest: KeyDigest;
  readonly #instance: string;
  readonly #tools: BondTools;
  /** The state of the instance at the last try. A further try can succeed only in another state. */
  #triedIn: Silence | undefined;
  /** The callers that wait for the other peers. */
  #waiting: (() => void)[] | undefined;

  constructor(digest: KeyDigest, instance: string, tools: BondTools) {
    this.#digest = digest;
    this.#instance = instance;
    this.#tools = tools;
  }

  /** The instance to which another call has taken the routing key, if it accepts this call too or that call has returned there. */
  get movedTo(): string | undefined {
    const { options, keyMoves } = this.#tools;
    const home = keyMoves.homeOf(this.#digest) ?? this.#instance;
    if (home === this.#instance) return undefined;
    const isReturn = keyMoves.silentOriginOf(this.#digest) === home;
    return isReturn || acceptsNewSessions(options.view(), home) ? home : undefined;
  }

  /** Returns the other instances at which the call would meet the further calls of its routing key, the likeliest first. */
  otherHomes(): readonly string[] {
    const { options, keyMoves } = this.#tools;
    const [keyDigest, instance, view] = [this.#digest, this.#instance, options.view()];
    const used = options.keyOverrides.find(keyDigest, view, (it) => it.instance !== instance);
    const heir = locateKnown({ instance, keyDigest }, view);
    return [keyMoves.homeOf(keyDigest), used?.instance, heir.instance].filter(
      (it) => it !== undefined,
    );
  }

  /**
   * Tries to set {@link release}. Returns true if that waits for other peers, and then calls `done` later.
   * @param next returns the instance that would get the call
   */
  loosen(request: () => SipRequest, next: () => string | undefined, done: () => void): boolean {
    const { options } = this.#tools;
    const silence = options.presence.silenceOf(this.#instance);
    if (silence === 'long' && hasRegisteredElsewhere(this.#at, options))
      this.release ??= 'with-key';
    if (this.#waiting === undefined && this.release === undefined && silence !== this.#triedIn) {
      this.#triedIn = silence;
      this.#try(request(), next(), silence);
    }
    this.#waiting?.push(done);
    return this.#waiting !== undefined;
  }

  /** Tries once to set {@link isBack}, after a move that is under way. It returns and calls back like {@link loosen}. */
  bringBack(request: SipRequest, home: string, done: () => void): boolean {
    if (this.#waiting === undefined && this.isBack === undefined)
      this.#move(request, home, { isSilent: false, home }, (isMoved) => (this.isBack = isMoved));
    this.#waiting?.push(done);
    return this.#waiting !== undefined;
  }

  #try(request: SipRequest, to: string | undefined, silence: Silence): void {
    if (silence === 'down') return this.#leaveDead(request, to);
    if (dialsEmergency(request)) this.release = 'alone';
    if (this.release !== undefined || to === undefined) return;
    this.#move(request, to, { isSilent: silence !== 'none' }, (isMoved) => {
      if (isMoved) this.release = 'with-key';
    });
  }

  /** Releases the call, and announces the move, because other peers may declare the instance down much later. */
  #leaveDead(request: SipRequest, to: string | undefined): void {
    this.release = 'with-key';
    if (to !== undefined) this.#move(request, to, { isSilent: true }, () => undefined);
  }

  get #at(): Assignment {
    return { instance: this.#instance, keyDigest: this.#digest };
  }

  #move(
    request: SipRequest,
    to: string,
    reason: Pick<KeyMove, 'isSilent' | 'home'>,
    record: (isMoved: boolean) => void,
  ): void {
    const call = callName(request.message.callId);
    const wish = { digest: this.#digest, instance: this.#instance, call, ...reason };
    const waiting: (() => void)[] = (this.#waiting = []);
    this.#tools.keyMoves.move(wish, to, (isMoved) => {
      record(isMoved);
      this.#waiting = undefined;
      for (const done of waiting) done();
    });
  }
}
