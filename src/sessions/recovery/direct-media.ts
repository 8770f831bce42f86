import { hash64 } from '../../protocol/sip/index.ts';
import { recoveryLimits } from './limits.ts';
import type { RecoveryParts } from './parts.ts';
import type { Call } from './saved-calls.ts';

/** Returns the hash of the address and port at which an SDP's author receives audio, or an empty string. */
export function audioAddressIn(sdp: string): string {
  const [head = '', ...streams] = sdp.split(/^(?=m=)/mu);
  const stream = streams.find((it) => /^m=audio [1-9]/u.test(it));
  const address = /^c=IN \S+ (\S+)/mu.exec(`${stream}\n${head}`)?.[1];
  return stream && address ? hash64(`${address} ${stream.split(' ', 2)[1]}`) : '';
}

/** Finds the legs whose server has given each party the other's address. Their audio goes on without that server. */
export class DirectMedia {
  readonly #parts: RecoveryParts;
  /** The calls of each instance by their two addresses. A server loses all its calls at once, so one search serves many. */
  readonly #indexes = new Map<string, Map<string, Call[]>>();

  constructor(parts: RecoveryParts) {
    this.#parts = parts;
  }

  /** Returns the keys of the other legs that carry the same audio, or none if the audio passes the server. */
  partnersOf(call: Call): string[] {
    const { instance, key, answer, serverAudio, partyAudio } = call;
    if (!serverAudio || !partyAudio || serverAudio === partyAudio) return [];
    const legs = this.#indexOf(instance).get(addressesOf(call)) ?? [];
    // The two ends of a server's call to itself mirror each other too.
    const isMirrored = legs.some(
      (it) => it.partyAudio === serverAudio && it.answer.callId !== answer.callId,
    );
    if (!isMirrored || legs.length > recoveryLimits.directLegsMax) return [];
    return legs.flatMap((it) => (it.key === key ? [] : it.key));
  }

  /** Whether the BYEs of a call must wait, because none of its partners has been hung up or recovered. */
  goesOn({ instance, partners = [] }: Call): boolean {
    const isUntouched = (key: string): boolean => {
      const partner = this.#parts.calls.get(instance, key);
      return (
        partner !== undefined && (partner.byes === undefined || partner.partners !== undefined)
      );
    };
    return partners.length > 0 && partners.every(isUntouched);
  }

  #indexOf(instance: string): Map<string, Call[]> {
    const { calls, clock } = this.#parts;
    const known = this.#indexes.get(instance);
    if (known !== undefined) return known;
    const index = Map.groupBy(calls.of(instance), addressesOf);
    this.#indexes.set(instance, index);
    clock.schedule(clock.now() + recoveryLimits.checkMs, () => this.#indexes.delete(instance));
    return index;
  }
}

function addressesOf({ serverAudio = '', partyAudio = '' }: Call): string {
  return [serverAudio, partyAudio].sort().join();
}
