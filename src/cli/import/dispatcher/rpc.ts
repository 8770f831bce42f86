import { flagBits } from './destination.ts';
import type { Rows } from './row.ts';

/** A member in kamcmd's text or in JSON. A value in JSON is quoted or a number, and kamcmd's runs to the end of the line. */
const member =
  /"(ID|DEST|URI|FLAGS|PRIORITY|BODY|ATTRS)":\s*("(?:[^"\\\n]|\\.)*"|-?\d*)|^[ \t]*(ID|DEST|URI|FLAGS|PRIORITY|BODY|ATTRS): *(.*)|\n/gmu;
/** The letters of `FLAGS`. A means active, and X means not probed. */
const letterBits: Readonly<Record<string, number>> = {
  I: flagBits.inactive,
  T: flagBits.trying,
  D: flagBits.disabled,
  P: flagBits.probing,
};

/** Reads the result of the RPC command `dispatcher.list`, as kamcmd prints it, or as JSON from `kamctl dispatcher dump`. */
export function readRpc(text: string): Rows {
  const destinations: { line: number; setid: string; members: Map<string, string> }[] = [];
  let [line, setid] = [1, ''];
  for (const match of text.matchAll(member)) {
    const name = match[1] ?? match[3];
    const value = (
      match[2]?.replace(/^"(.*)"$/u, '$1').replaceAll(/\\(.)/gu, '$1') ??
      match[4] ??
      ''
    ).trim();
    if (name === 'ID') setid = value;
    else if (name === 'DEST') destinations.push({ line, setid, members: new Map() });
    else if (name !== undefined && value !== '{') destinations.at(-1)?.members.set(name, value);
    line += match[0].split('\n').length - 1;
  }
  // Kamailio lists a set in the order of preference, which is the reverse of the order in which it was loaded.
  return destinations.toReversed().map(({ members, ...place }) => {
    const letters = members.get('FLAGS')?.match(/[ITDP]/gu) ?? [];
    const attrs = members.get('BODY') ?? members.get('ATTRS');
    return {
      ...place,
      destination: members.get('URI') ?? '',
      flags: String(letters.map((letter) => letterBits[letter]!).reduce((a, b) => a | b, 0)),
      priority: members.get('PRIORITY'),
      attrs: attrs === '<null string>' ? undefined : attrs,
    };
  });
}
