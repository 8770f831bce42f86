declare const brand: unique symbol;

/** Replaces every method of a string with a member that cannot be called. */
type WithoutMethods = Readonly<Record<Exclude<keyof string, 'length'>, never>>;

/**
 * The digest of a routing key. It is a plain string at run time, but the compiler rejects calls such as `slice` on it,
 * because its start may be the tag of a pool and not hash bits. Read it with the functions of `ring/pool-digest.ts`.
 *
 * `oxlint.config.ts` lists the files that may create one with `as KeyDigest`.
 */
export type KeyDigest = string & WithoutMethods & { readonly [brand]: true };

/** The digest of a request or session that needs no routing key. */
export const noDigest = '' as KeyDigest;
