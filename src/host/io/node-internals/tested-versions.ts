/*
 * This folder holds optimisations that rely on parts of Node that are not public API: socket handles, private symbols
 * and V8 flags. Each one can detect that a name is missing, but not that its meaning has changed in a later release.
 * They are therefore enabled only on the major versions on which the tests of this folder have passed.
 * `non-blocking.ts` and `timer-watch.ts` are the exceptions.
 *
 * On any other version the peer uses Node's public API. It then needs more CPU time and memory, and handles UDP as it
 * does without `koffi`: one datagram at a time, and without knowing the destination address on a wildcard socket.
 *
 * To enable a new major version, run the tests with it, and add it to this list.
 */

export const testedMajors: readonly number[] = [26];

/** Whether the running version of Node is one whose internals may be used. */
export const isTestedNode: boolean = testedMajors.includes(
  Number.parseInt(process.versions.node, 10),
);
