import { z } from 'zod';
import type { MediaKeys } from '../../../base/media-profile.ts';
import { trunkConfigLimits } from '../limits.ts';
import { missingRouteKeys, type NumberKeys } from '../missing-number-keys.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import { pattern, type Parsed } from '../values.ts';

/** Defines a list of trunks that a call tries. */
export function trunkList(description: string) {
  return z.array(z.string()).max(trunkConfigLimits.routeTrunksMax).describe(description);
}

const route = z.strictObject({
  prefixes: z
    .array(
      pattern(
        /^\+?\d{1,15}$/u,
        "is not a prefix; write digits with an optional + in quotes, such as '+44'",
      ),
    )
    .min(1)
    .max(trunkConfigLimits.routePrefixesMax)
    .exactOptional()
    .describe(
      'Beginnings of the called numbers, or whole short numbers. Without it, the route takes all other numbers.',
    ),
  trunks: trunkList(
    'Trunks that a call tries, in this order. With none, the call stays in the cluster.',
  ),
});

export const outbound = z
  .array(route)
  .max(trunkConfigLimits.routesMax)
  .exactOptional()
  .describe(
    'Routes for the calls that servers send to a telephone number at the cluster. The longest prefix wins.',
  )
  .meta({ reloadable: true });

interface NamedTrunk extends MediaKeys {
  readonly name: string;
  readonly gateways: readonly unknown[];
  readonly fallback?: readonly string[];
  readonly transport?: string;
  readonly listener?: string;
}

interface Listener extends MediaKeys {
  readonly name?: string | undefined;
  readonly transport: string;
  readonly type: string;
  readonly advertisedTransport?: string | undefined;
}

interface Related {
  readonly outbound?: Parsed<typeof outbound>;
  readonly trunks: readonly NamedTrunk[];
  readonly sip: { readonly listeners: readonly Listener[] };
  readonly media?: object | undefined;
}

/** Checks the routes, and the `fallback` of each trunk. */
export function outboundErrors(settings: Related & NumberKeys): ConfigError[] {
  const { outbound: routes = [], trunks } = settings;
  const entries = routes.flatMap(({ prefixes }, at) =>
    prefixes === undefined
      ? [{ what: 'all other numbers', path: ['outbound', at, 'trunks'] }]
      : prefixes.map((prefix, place) => ({
          what: `the prefix ${prefix}`,
          path: ['outbound', at, 'prefixes', place],
        })),
  );
  return [
    ...repeats(entries.map(({ what }) => what)).map((at) =>
      valueError(
        entries[at]!.path,
        `there are two routes for ${entries[at]!.what}`,
        'list all their trunks in one route',
      ),
    ),
    ...routes.flatMap((it, at) =>
      listErrors(it.trunks, undefined, ['outbound', at, 'trunks'], settings),
    ),
    ...trunks.flatMap(({ name, fallback = [] }, at) =>
      listErrors(fallback, name, ['trunks', at, 'fallback'], settings),
    ),
    ...missingRouteKeys(settings),
  ];
}

/** @param owner the trunk whose `fallback` the list is */
function listErrors(
  names: readonly string[],
  owner: string | undefined,
  path: KeyPath,
  { trunks, media, sip }: Related,
): ConfigError[] {
  const named = (name: string | undefined): NamedTrunk | undefined =>
    trunks.find((it) => it.name === name);
  const first = named(owner ?? names[0]);
  return names.flatMap((name, at) => {
    const trunk = named(name);
    const error = (message: string, remedy: string): ConfigError =>
      valueError([...path, at], message, remedy);
    if (trunk === undefined)
      return error(
        `no trunk is named ${JSON.stringify(name.slice(0, 64))}`,
        `define it in trunks, or choose one of: ${trunks.map((it) => it.name).join(', ')}`,
      );
    if (trunk.gateways.length === 0)
      return error(`the trunk ${name} has no gateways`, 'add them, or remove it here');
    if (names.indexOf(name) < at)
      return error(`a call would try the trunk ${name} twice`, 'remove it here');
    // The offer is written before the first attempt, so it must suit every trunk that the call may reach.
    if (media !== undefined && first !== undefined && mediaOf(first, sip) !== mediaOf(trunk, sip))
      return error(
        `the trunks ${first.name} and ${name} differ in their media`,
        'give them the same media and mediaOptions, including those of their listeners',
      );
    return [];
  });
}

/** A trunk inherits the keys of the listener that sends to it. */
function mediaOf(trunk: NamedTrunk, { listeners }: Related['sip']): string {
  const usable = listeners.filter(
    (it) =>
      it.type !== 'internal' &&
      (it.advertisedTransport ?? it.transport) === (trunk.transport ?? 'udp'),
  );
  const listener = usable.find(({ name }) => name && name === trunk.listener) ?? usable[0];
  const media = trunk.media ?? listener?.media ?? 'rtp';
  const mediaOptions = { ...listener?.mediaOptions, ...trunk.mediaOptions };
  return JSON.stringify([media, Object.entries(mediaOptions).sort()]);
}
