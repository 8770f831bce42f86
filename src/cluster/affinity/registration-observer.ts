import { BoundedCache, own } from '../../base/bounded-cache.ts';
import type { ClusterView } from '../view/index.ts';
import type { Envelope } from '../routing/envelope.ts';
import {
  hash64,
  parseNameAddress,
  type Assignment,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { ruleKeyOf } from './keys-in-use.ts';
import { registrationLimits } from './limits.ts';
import { clientOf, type Registration, type Registrations } from './registrations.ts';

export interface RegistrationObserverParts {
  readonly registrations: Registrations;
  readonly view: () => ClusterView;
  readonly unixMs: () => number;
  /** Whether requests can have routing keys from rules, and the configuration lets registrations keep them. */
  readonly isEnabled: () => boolean;
  readonly onRegistration: (registration: Registration) => void;
}

interface SentRegister extends Assignment {
  /** False for a REGISTER that only removes or queries bindings, so that those in its response may be another device's. */
  readonly isBinding: boolean;
}

/** Derives registrations from the REGISTER requests that enter at this peer, and from the registrar's 2xx. */
export class RegistrationObserver {
  readonly #parts: RegistrationObserverParts;
  /** The instance and routing key of each recent REGISTER, because the response carries neither. */
  #sent: BoundedCache<SentRegister> | undefined;

  constructor(parts: RegistrationObserverParts) {
    this.#parts = parts;
  }

  /** Observes a REGISTER that this peer has routed. An embedded module is skipped, because its state is replicated. */
  sent(request: SipMessage, envelope: Envelope): void {
    const { view, isEnabled } = this.#parts;
    const { instance } = envelope;
    if (!isEnabled() || view().instances.get(instance)?.applications[0] === undefined) return;
    const keyDigest = ruleKeyOf(envelope, request);
    if (keyDigest === '') return;
    this.#sent ??= new BoundedCache(registrationLimits.pendingMax);
    this.#sent.set(nameOf(request), {
      instance: own(instance),
      keyDigest: own(keyDigest),
      isBinding: bindingSeconds(request).length > 0,
    });
  }

  /** Observes a 2xx to a REGISTER, which lists all current bindings (RFC 3261 section 10.3 step 8), and returns the result. */
  accepted(response: SipMessage): Registration | undefined {
    const sent = this.#sent?.peek(nameOf(response));
    if (sent === undefined) return undefined;
    const { registrations, unixMs, onRegistration } = this.#parts;
    const digest = sent.keyDigest;
    const lifetimes = bindingSeconds(response);
    const known = registrations.reportOf(digest);
    // A server without bindings says nothing about another one, unless that one's only device has just unregistered.
    const hasLeft = lifetimes.length === 0 && known?.soleClient === clientOf(response);
    const registration = {
      digest,
      instance: hasLeft ? known.instance : sent.instance,
      // The registration must supersede the known one even if that came from a peer whose clock is ahead.
      atMs: Math.max(Math.round(unixMs()), (known?.atMs ?? 0) + 1),
      expiresSeconds: Math.min(Math.max(0, ...lifetimes), registrationLimits.expiresSecondsMax),
      soleClient: sent.isBinding && lifetimes.length === 1 ? clientOf(response) : '',
    };
    onRegistration(registration);
    return registration;
  }
}

/** The name includes the To header, so that a client cannot make one user's response count for another's request. */
function nameOf(message: SipMessage): string {
  const user = parseNameAddress(message.header('to') ?? '')?.uri ?? '';
  return hash64(message.callId, ` ${message.cseqNumber} `, user);
}

/** Returns the remaining lifetime of each binding. Some registrars state it only in Expires, or list removed bindings. */
function bindingSeconds(message: SipMessage): number[] {
  const common = secondsOf(message.header('expires')) ?? registrationLimits.defaultSeconds;
  return message
    .headers('contact')
    .flatMap((value) => parseNameAddress(value) ?? [])
    .map(({ parameters }) => parameters.find(([name]) => name.toLowerCase() === 'expires'))
    .map((expires) => secondsOf(expires?.[1]) ?? common)
    .filter((seconds) => seconds > 0);
}

function secondsOf(text = ''): number | undefined {
  return /^\d+$/.test(text.trim()) ? Number(text) : undefined;
}
