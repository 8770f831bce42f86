import { z } from 'zod';
import { mediaSettings, type MediaSetting } from '../../base/media-profile.ts';
import { mediaLimits } from '../../media/limits.ts';
import { parseHostPort } from '../address.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import { nameText, pattern, text, type Parsed } from '../values.ts';

const engine = z.strictObject({
  name: nameText.describe(
    'Name of the engine. Running calls refer to it, so it must be the same on all peers.',
  ),
  address: text(
    (value) => (parseHostPort(value)?.port ?? 0) > 0,
    'is not host:port; write the listen-ng address of rtpengine without "udp:", for example 192.0.2.41:2223',
  ).describe("`host:port` of rtpengine's `listen-ng` (UDP)."),
  weight: z
    .int()
    .min(0)
    .max(mediaLimits.weightMax)
    .default(1)
    .describe('Share of the new calls. With 0, the engine drains.'),
});

const interfaceName = pattern(
  /^[A-Za-z][\w.:-]{0,63}$/u,
  'is not the name of an interface; for "interface = public/203.0.113.41" in rtpengine.conf, write public',
).meta({ reloadable: true });

export const media = z
  .strictObject({
    engines: z
      .array(engine)
      .max(mediaLimits.enginesMax)
      .describe('The rtpengine daemons. The list must be the same on all peers.')
      .meta({ reloadable: true }),
    interfaces: z
      .strictObject({
        outside: interfaceName.describe(
          "Name of the engines' interface towards clients and carriers.",
        ),
        inside: interfaceName.describe("Name of the engines' interface towards your servers."),
      })
      .exactOptional()
      .describe('Interfaces of the engines. By default, both sides use the first one.'),
    followSource: z
      .boolean()
      .default(false)
      .describe(
        "Whether the engines follow a party whose media comes from a new address or port. Anybody who finds a call's port can then take its stream over.",
      )
      .meta({ reloadable: true }),
  })
  .exactOptional()
  .describe('Media anchoring: relays the audio and video of calls through rtpengine.');

/** Defines the `media` key of a trunk, listener or pool. */
export function mediaSetting(parties: string, fallback: string) {
  return z
    .enum(mediaSettings)
    .exactOptional()
    .describe(
      `Media that the engines offer to ${parties}. \`none\` leaves the calls unanchored. Defaults to ${fallback}.`,
    );
}

interface WithSetting {
  readonly media?: MediaSetting;
}

interface Related {
  readonly media?: Parsed<typeof media>;
  readonly sip: { readonly listeners: readonly (WithSetting & { readonly type: string })[] };
  readonly pools?: Readonly<Record<string, WithSetting & { readonly fallback?: string }>>;
  readonly trunks: readonly WithSetting[];
}

export function mediaErrors(settings: Related): ConfigError[] {
  const { engines = [] } = settings.media ?? {};
  const duplicates = (['name', 'address'] as const).flatMap((key) =>
    repeats(engines.map((one) => one[key])).map((at) =>
      valueError(
        ['media', 'engines', at, key],
        `two engines have the ${key} ${engines[at]![key]}`,
        'change or remove one',
      ),
    ),
  );
  const internal = settings.sip.listeners.flatMap((one, at) =>
    one.type === 'internal' && one.media !== undefined
      ? valueError(
          ['sip', 'listeners', at, 'media'],
          'an internal listener serves only your servers, whose pool decides their media',
          'set pools.default.media instead',
        )
      : [],
  );
  return [...duplicates, ...internal, ...fallbackErrors(settings), ...unusedErrors(settings)];
}

/** The offer is written before the instance is chosen, so it must suit every instance that the call may reach. */
function fallbackErrors({ pools = {} }: Related): ConfigError[] {
  return Object.entries(pools).flatMap(([name, { media: own = 'rtp', fallback }]) => {
    const other = fallback === undefined ? own : (pools[fallback]?.media ?? 'rtp');
    if (other === own) return [];
    const message = `pool ${name} has media: ${own}, but its fallback ${fallback} has media: ${other}`;
    return valueError(['pools', name, 'fallback'], message, 'give both pools the same media');
  });
}

/** Without engines, `media: srtp` would promise encryption and have no effect. */
function unusedErrors({ media: section, trunks, sip, pools = {} }: Related): ConfigError[] {
  const check = (path: KeyPath, { media: setting = 'none' }: WithSetting): ConfigError[] =>
    section !== undefined || setting === 'none'
      ? []
      : [
          valueError(
            [...path, 'media'],
            `media: ${setting} needs a media engine`,
            'add media.engines, or remove this key',
          ),
        ];
  return [
    ...trunks.flatMap((one, at) => check(['trunks', at], one)),
    ...sip.listeners.flatMap((one, at) => check(['sip', 'listeners', at], one)),
    ...Object.entries(pools).flatMap(([name, one]) => check(['pools', name], one)),
  ];
}
