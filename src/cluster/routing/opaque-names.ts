import { BoundedCache } from '../../base/bounded-cache.ts';
import type { ClusterView } from '../view/index.ts';
import { stampLimits } from './limits.ts';
import type { Sealer } from './sealer.ts';

/*
 * Encrypts an instance's name for a stamp if the name shows an address or a host name, because clients can read stamps.
 *
 * The opaque form is reversible, so a peer that has never seen the instance can still fail its sessions over. It has
 * only the characters of a name, and the signature covers it as written.
 */

/** Begins every opaque name. A chosen name may begin with it too, and then fails the authentication of the seal. */
const mark = '_';
const scope = 'instance';

/** Whether the name of an instance must be opaque. The view no longer says who named an instance that has left. */
export function isNamePrivate({ instances }: ClusterView, name: string): boolean {
  const instance = instances.get(name);
  return instance === undefined ? name !== '' : instance.hasDerivedName === true;
}

/** Converts between the name of an instance and the text that stands for it in a stamp. */
export class OpaqueNames {
  readonly #sealer: Sealer;
  readonly #isPrivate: (name: string) => boolean;
  readonly #texts = new BoundedCache<string>(stampLimits.opaqueNamesRemembered);
  readonly #names = new BoundedCache<string>(stampLimits.opaqueNamesRemembered);

  constructor(sealer: Sealer, isPrivate: (name: string) => boolean) {
    this.#sealer = sealer;
    this.#isPrivate = isPrivate;
  }

  /** Must be called when the sealer has new secrets. */
  forget(): void {
    this.#texts.clear();
    this.#names.clear();
  }

  /** Returns the text to write into a stamp, which is the name itself unless the name is private. */
  conceal(name: string): string {
    if (!this.#isPrivate(name)) return name;
    let text = this.#texts.get(name);
    if (text === undefined)
      this.#texts.set(name, (text = mark + this.#sealer.seal(scope, withoutDots(name))));
    return text;
  }

  /** Reverses {@link conceal} with any of the configured keys. Every other text is returned unchanged. */
  reveal(text: string): string {
    if (!text.startsWith(mark)) return text;
    let name = this.#names.get(text);
    if (name === undefined) {
      const opened = this.#sealer.open(scope, text.slice(mark.length));
      if (opened === undefined) return text;
      this.#names.set(text, (name = withDots(opened)));
    }
    return name;
  }
}

/** The alphabet of a seal has no dot. An address has several, so `-` stands for the dot, and `_` escapes `-` and itself. */
function withoutDots(name: string): string {
  return name.replaceAll(/[_-]/gu, '_$&').replaceAll('.', '-');
}

function withDots(text: string): string {
  return text.replaceAll(/_(.)|-/gu, (_, escaped: string | undefined) => escaped ?? '.');
}
