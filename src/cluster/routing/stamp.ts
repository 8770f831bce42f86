import { hash } from 'node:crypto';
import type { KeyDigest } from '../../base/key-digest.ts';
import { writeLatin1 } from '../../base/latin1-text.ts';
import { stampLimits } from './limits.ts';
import { BoundedCache, own } from '../../base/bounded-cache.ts';
import { OpaqueNames } from './opaque-names.ts';
import { Sealer } from './sealer.ts';
import { sha256Latin1, sha256Of16 } from './sha256.ts';

/*
 * Signs and verifies stamps, the affinity tokens that make sessions sticky without shared state.
 *
 * A stamp names the session's instance (`beroute`) and the digest of its routing key (`bekey`). It travels in
 * Record-Route, Path, Via or cookies and comes back with later messages, so any peer can route them. If the instance is
 * gone, the digest selects the failover target.
 *
 * Clients can edit stamps, so each one carries a truncated HMAC-SHA-256. The signed text includes the kind of stamp
 * and, within a call, the Call-ID, so a stamp is not valid elsewhere. The first configured key signs and all keys
 * verify, which allows key rotation. `stamps.onInvalid` decides whether an invalid stamp is ignored or its request
 * rejected.
 *
 * A stamp may name its instance in an opaque form (`opaque-names.ts`). Signatures cover a stamp as it is written, so
 * conceal a stamp before signing it, and reveal it after verifying it.
 */

/** The values that route a session's requests back to its instance. */
export interface Stamp {
  /** The digest of the routing key; empty if the session needed none. */
  readonly bekey: KeyDigest;
  /** The name of the instance that serves the session. */
  readonly beroute: string;
}

/**
 * The purpose of a signature. A signature made for one purpose is not valid for another.
 *
 * - `dialog` (Record-Route), `via` (our Via), `media` (the `ma` parameter) and `flow-dialog` (a Record-Route's flow token) are valid for one Call-ID
 * - `far-end` (the `fe` parameter of Record-Route) is valid for one party of one dialog
 * - `contact` (the Contact of a server's REGISTER), `path` (Path), `flow` (a Path's flow token), `nonce` (a module's digest challenge), `bekey` and `beroute` (the cookies) do not depend on a Call-ID
 */
export type StampKind =
  | 'dialog'
  | 'via'
  | 'path'
  | 'flow'
  | 'flow-dialog'
  | 'far-end'
  | 'media'
  | 'redirection'
  | 'contact'
  | 'nonce'
  | 'bekey'
  | 'beroute';

/**
 * The kinds of signature that are valid for one Call-ID. They have their own signing methods, with a cache by Call-ID.
 */
type ScopedKind = 'dialog' | 'via';

/** The peer and flow in our Via, to which the responses must return. */
export interface ViaOrigin {
  /** The peer that holds the flow. */
  readonly ingressPeer: string;
  readonly flow: string;
}

/** A signing key. The first configured key signs, and all keys verify. */
export interface StampKey {
  /** The name of the signing key, made of letters and digits. */
  readonly id: string;
  /** The secret, at least 16 bytes long. */
  readonly secret: Uint8Array;
}

const version = 'v1';
const blockBytes = 64;
/**
 * The length of the longest text that is signed without hashing it first, in UTF-16 code units. Each takes at most
 * three bytes in UTF-8.
 */
const longestSignedText = Math.floor(stampLimits.signedTextBytesMax / 3);

/** Computes HMAC-SHA-256 (RFC 2104) as two one-shot hashes, which is several times faster than `createHmac`. */
class MacKey {
  readonly id: string;
  /** The start of each signature. */
  readonly prefix: string;
  readonly #inner = Buffer.alloc(blockBytes + stampLimits.signedTextBytesMax);
  readonly #outer = Buffer.alloc(blockBytes + 32);

  constructor(key: StampKey) {
    this.id = key.id;
    this.prefix = `${key.id}.`;
    const secret =
      key.secret.length > blockBytes ? hash('sha256', key.secret, 'buffer') : key.secret;
    for (let at = 0; at < blockBytes; at++) {
      const byte = secret[at] ?? 0;
      this.#inner[at] = byte ^ 0x36;
      this.#outer[at] = byte ^ 0x5c;
    }
  }

  /** Returns `<keyId>.<mac>`, with the first 16 bytes of the HMAC as 22 characters of base64url. */
  sign(text: string): string {
    const length = this.#inner.write(text, blockBytes, 'utf8');
    const inner = sha256Latin1(this.#inner.subarray(0, blockBytes + length));
    writeLatin1(this.#outer, inner, blockBytes);
    return sha256Of16(this.#outer, this.prefix);
  }
}

/** A cached signature that this peer created or verified. */
interface Signed {
  readonly kind: StampKind;
  readonly value: string;
  readonly signature: string;
}

/** The cached signature of our Via. */
interface SignedVia extends SignedDialog, ViaOrigin {}

/** The most recent signatures for one Call-ID. */
interface SignedCall {
  dialog: SignedDialog | undefined;
  via: SignedVia | undefined;
}

/** The cached signature of a dialog's stamp. */
interface SignedDialog {
  readonly bekey: KeyDigest;
  readonly beroute: string;
  readonly signature: string;
}

/** Signs and verifies stamps. A stamp comes back with every message of its session, so recent results are cached. */
export class Stamper {
  readonly sealer: Sealer = new Sealer([]);
  readonly opaqueNames: OpaqueNames;
  #keys: readonly MacKey[] = [];
  readonly #calls = new BoundedCache<SignedCall>(stampLimits.callsRemembered);
  readonly #others = new BoundedCache<Signed>(stampLimits.signaturesRemembered);
  /**
   * The Call-ID that was last looked up in the signature cache. It is kept because one message causes several lookups.
   */
  #lastCallId = '';
  #lastCall: SignedCall | undefined;

  /**
   * @param keys at least one signing key; the first one signs, and all of them verify
   * @param isNamePrivate whether the name of an instance must be opaque in the stamps that are written now
   */
  constructor(keys: readonly StampKey[], isNamePrivate: (name: string) => boolean = () => false) {
    this.opaqueNames = new OpaqueNames(this.sealer, isNamePrivate);
    this.setKeys(keys);
  }

  /** Replaces the keys. The caches are emptied, because they would go on accepting the signatures of a removed key. */
  setKeys(keys: readonly StampKey[]): void {
    if (keys.length === 0) throw new Error('Stamper needs at least one key');
    this.#keys = keys.map((key) => new MacKey(key));
    this.sealer.setSecrets(keys.map(({ secret }) => secret));
    this.opaqueNames.forget();
    this.#calls.clear();
    this.#others.clear();
    this.#lastCallId = '';
    this.#lastCall = undefined;
  }

  get #signer(): MacKey {
    return this.#keys[0]!;
  }

  /** Returns a stamp as it is signed and written. */
  concealed(stamp: Stamp): Stamp {
    return withRoute(stamp, this.opaqueNames.conceal(stamp.beroute));
  }

  /** Returns a written stamp with the real name of its instance. */
  revealed(stamp: Stamp): Stamp {
    return withRoute(stamp, this.opaqueNames.reveal(stamp.beroute));
  }

  /**
   * A short hash of this peer's signing key, by which other peers detect that they lack that key. The hash reveals no
   * more of the secret than any stamp does.
   */
  get signerDigest(): string {
    return keyDigest(this.#signer);
  }

  /** Whether this peer has the signing key with the given hash ({@link signerDigest}). */
  knows(digest: string): boolean {
    return this.#keys.some((key) => keyDigest(key) === digest);
  }

  /** Signs a dialog's stamp for Record-Route, and returns `<keyId>.<mac>`. */
  signDialog(stamp: Stamp, callId: string): string {
    const known = this.#known(callId)?.dialog;
    if (known !== undefined && isOf(known, stamp) && this.isSigners(known.signature)) {
      return known.signature;
    }
    const signature = this.#signer.sign(signedText('dialog', stampText(stamp), callId));
    this.#rememberDialog(stamp, callId, signature);
    return signature;
  }

  /** Whether the stamp was signed for this dialog with one of the configured signing keys. */
  verifyDialog(stamp: Stamp, callId: string, signature: string): boolean {
    const known = this.#known(callId)?.dialog;
    if (known !== undefined && isOf(known, stamp) && isEqual(known.signature, signature)) {
      return true;
    }
    const valid = this.#check(signedText('dialog', stampText(stamp), callId), signature);
    if (valid === undefined) return false;
    this.#rememberDialog(stamp, callId, valid);
    return true;
  }

  /** Signs the stamp and the return path of our Via, and returns `<keyId>.<mac>`. */
  signVia(stamp: Stamp, origin: ViaOrigin, callId: string): string {
    const known = this.#known(callId)?.via;
    if (known !== undefined && isVia(known, stamp, origin) && this.isSigners(known.signature)) {
      return known.signature;
    }
    const signature = this.#signer.sign(signedText('via', viaText(stamp, origin), callId));
    this.#rememberVia(stamp, origin, callId, signature);
    return signature;
  }

  /**
   * Whether these Via parameters were signed for this Call-ID with one of the configured signing keys. The signature
   * may be whole or shortened by {@link brief}.
   */
  verifyVia(stamp: Stamp, origin: ViaOrigin, callId: string, signature: string): boolean {
    const known = this.#known(callId)?.via;
    if (
      known !== undefined &&
      isVia(known, stamp, origin) &&
      matchesViaSignature(known.signature, signature)
    ) {
      return true;
    }
    const text = signedText('via', viaText(stamp, origin), callId);
    const isBrief = signature.length === briefCharacters;
    const valid = isBrief ? this.#checkBrief(text, signature) : this.#check(text, signature);
    if (valid === undefined) return false;
    this.#rememberVia(stamp, origin, callId, valid);
    return true;
  }

  #known(callId: string): SignedCall | undefined {
    if (callId === this.#lastCallId) return this.#lastCall;
    const call = this.#calls.get(callId);
    this.#lastCallId = callId;
    this.#lastCall = call;
    return call;
  }

  #callOf(callId: string): SignedCall {
    let call = this.#known(callId);
    if (call === undefined) {
      call = { dialog: undefined, via: undefined };
      this.#calls.set(callId, call);
      this.#lastCall = call;
    }
    return call;
  }

  #rememberDialog({ bekey, beroute }: Stamp, callId: string, signature: string): void {
    this.#callOf(callId).dialog = { bekey: own(bekey), beroute: own(beroute), signature };
  }

  #rememberVia(stamp: Stamp, origin: ViaOrigin, callId: string, signature: string): void {
    this.#callOf(callId).via = {
      bekey: own(stamp.bekey),
      beroute: own(stamp.beroute),
      ingressPeer: own(origin.ingressPeer),
      flow: own(origin.flow),
      signature,
    };
  }

  /**
   * Signs a Path, a flow token or a cookie.
   * @param value must not contain a line feed
   */
  sign(kind: Exclude<StampKind, ScopedKind>, value: string): string {
    // A nonce comes back about once, so caching it would only displace the signatures that recur.
    if (kind === 'nonce') return this.#signer.sign(signedText(kind, value, ''));
    const known = this.#others.get(value);
    if (known?.kind === kind && this.isSigners(known.signature)) return known.signature;
    const signature = this.#signer.sign(signedText(kind, value, ''));
    this.#others.set(value, { kind, value: own(value), signature });
    return signature;
  }

  /**
   * Verifies a signature of {@link sign} in constant time. It fails if the signing key is unknown, or if the signature
   * was made for another value or for another kind of stamp.
   */
  verify(kind: Exclude<StampKind, ScopedKind>, value: string, signature: string): boolean {
    if (kind === 'nonce') return this.#check(signedText(kind, value, ''), signature) !== undefined;
    const known = this.#others.get(value);
    if (known?.kind === kind && isEqual(known.signature, signature)) return true;
    const valid = this.#check(signedText(kind, value, ''), signature);
    if (valid === undefined) return false;
    this.#others.set(value, { kind, value: own(value), signature: valid });
    return true;
  }

  /** Verifies a signature of {@link sign} that {@link brief} has shortened. */
  verifyBrief(kind: Exclude<StampKind, ScopedKind>, value: string, signature: string): boolean {
    const known = this.#others.get(value);
    if (known?.kind === kind && isEqual(brief(known.signature), signature)) return true;
    return this.#checkBrief(signedText(kind, value, ''), signature) !== undefined;
  }

  /** Whether a valid signature was made with the current signing key, and not with a key that only verifies. */
  isSigners(signature: string): boolean {
    return signature.startsWith(this.#signer.prefix);
  }

  /** Returns the recomputed signature if it matches. Unlike the received string, it is safe to cache. */
  #check(text: string, signature: string): string | undefined {
    const end = signature.indexOf('.');
    const keyId = signature.slice(0, end);
    const key = this.#keys.find((candidate) => candidate.id === keyId);
    if (end < 0 || key === undefined) return undefined;
    const valid = key.sign(text);
    return isEqual(valid, signature) ? valid : undefined;
  }

  /**
   * Verifies a shortened ({@link brief}) signature as `#check` does a whole one. A shortened signature does not name
   * its signing key, so every configured key is tried.
   */
  #checkBrief(text: string, signature: string): string | undefined {
    for (const key of this.#keys) {
      const valid = key.sign(text);
      if (isEqual(brief(valid), signature)) return valid;
    }
    return undefined;
  }
}

/** Returns the hash by which peers name a key to each other; see {@link Stamper.signerDigest}. */
export function stampKeyDigest(key: StampKey): string {
  return keyDigest(new MacKey(key));
}

/**
 * Hashes the secret and the ID of a signing key. The ID is included because a signature selects its verifying key by
 * that ID.
 */
function keyDigest(key: MacKey): string {
  return key.sign(`${version}\nkey\n${key.id}`).slice(key.prefix.length).slice(0, digestCharacters);
}

/**
 * The length of the hash that identifies a signing key. Its 36 bits are enough to distinguish a cluster's keys, and
 * short enough for a gossip tag.
 */
const digestCharacters = 6;
/** The length in characters of the shortened signature in a Via, which is half of the MAC. */
const briefCharacters = 11;

/** Formats a stamp as URI or Via parameters, each preceded by `;`. Empty values are omitted. */
export function stampParameters({ bekey, beroute }: Stamp, signature: string): string {
  const key = bekey === '' ? '' : `;bekey=${bekey}`;
  const route = beroute === '' ? '' : `;beroute=${beroute}`;
  return `${key}${route};besig=${signature}`;
}

/** Shortens a signature to 62 bits without the key ID. That is enough for a Via, which is valid for one transaction. */
export function brief(signature: string): string {
  return signature.slice(-briefCharacters);
}

/** Returns the text that is signed for the stamp of a dialog or Path. */
export function stampText(stamp: Stamp): string {
  return `${stamp.bekey};${stamp.beroute}`;
}

function withRoute(stamp: Stamp, beroute: string): Stamp {
  return beroute === stamp.beroute ? stamp : { bekey: stamp.bekey, beroute };
}

function viaText({ bekey, beroute }: Stamp, { ingressPeer, flow }: ViaOrigin): string {
  return `${bekey};${beroute};${ingressPeer};${flow}`;
}

function isVia(known: SignedVia, stamp: Stamp, origin: ViaOrigin): boolean {
  return (
    isOf(known, stamp) && known.ingressPeer === origin.ingressPeer && known.flow === origin.flow
  );
}

function isOf(known: SignedDialog, stamp: Stamp): boolean {
  return known.bekey === stamp.bekey && known.beroute === stamp.beroute;
}

function signedText(kind: StampKind, value: string, scope: string): string {
  const text = `${version}\n${kind}\n${value}\n${scope}`;
  // A longer text would not fit the HMAC's buffer, so its hash is signed instead.
  return text.length > longestSignedText ? hash('sha256', text, 'hex') : text;
}

/** Whether the signature in a Via is the valid one or its {@link brief} form. */
function matchesViaSignature(valid: string, signature: string): boolean {
  return isEqual(valid, signature) || isEqual(brief(valid), signature);
}

/** Compares two strings in a time that does not reveal where they differ. */
function isEqual(a: string, b: string): boolean {
  if (a.length !== b.length) return false;
  let difference = 0;
  for (let at = 0; at < a.length; at++) difference |= a.charCodeAt(at) ^ b.charCodeAt(at);
  return difference === 0;
}
