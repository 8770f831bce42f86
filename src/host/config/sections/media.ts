import { z } from 'zod';
import { mediaSettings, type MediaKeys } from '../../../base/media-profile.ts';
import { mediaLimits } from '../../../proxy/media/limits.ts';
import { parseHostPort } from '../address.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import { automaticSwitch, nameText, pattern, text, type Parsed } from '../values.ts';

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
);

export const media = z
  .strictObject({
    engines: z
      .array(engine)
      .max(mediaLimits.enginesMax)
      .describe('The rtpengine daemons. The list must be the same on all peers.')
      .meta({ reloadable: true }),
    interfaces: z
      .strictObject({
        outside: interfaceName
          .describe("Name of the engines' interface towards clients and carriers.")
          .meta({ reloadable: true }),
        inside: interfaceName
          .describe("Name of the engines' interface towards your servers.")
          .meta({ reloadable: true }),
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
    recover: automaticSwitch
      .describe(
        'Whether the audio of a dead engine moves to another one, by a re-INVITE to both parties of each call. By default it does. With `true`, so does that of an engine that is silent while its host runs. It must be the same on all peers.',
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

/** These members identify a session, or must differ between its two directions. Some spellings exist only in Kamailio's module. */
const ownFlags =
  /^(?:(?:command|sdp|call-id|\w+-tag|via-branch|[\w-]*label|direction|flags|replace|transport-protocol|received-from)=|(?:UDP\/TLS\/)?RTP\/|SIP-source-address$|(?:in|ex)ternal$)/iu;

const flag = text(
  (value) => /^[!-~]{1,256}$/u.test(value) && !ownFlags.test(value),
  'is not a flag that you can pass to rtpengine; write one flag per item, such as record-call, and use the keys media and interface for the protocol and the direction; the peers handle tags and NAT',
);

export const mediaOptions = z
  .strictObject({
    interface: interfaceName
      .exactOptional()
      .describe(
        "The engines' interface towards this party. Defaults to `media.interfaces.outside`.",
      ),
    asymmetric: z
      .boolean()
      .exactOptional()
      .describe(
        "Whether media goes to the address in the party's SDP, although it sends from another one.",
      ),
    followSource: z
      .boolean()
      .exactOptional()
      .describe('Replaces `media.followSource` for this party.'),
    flags: z
      .array(flag)
      .max(mediaLimits.flagsMax)
      .exactOptional()
      .describe("Further flags of rtpengine for each offer and answer of this party's calls."),
  })
  .exactOptional()
  .describe("Options for anchored calls. Those of a trunk take precedence over its listener's.");

interface Related {
  readonly media?: Parsed<typeof media>;
  readonly sip: { readonly listeners: readonly (MediaKeys & { readonly type: string })[] };
  readonly pools?: Readonly<Record<string, MediaKeys & { readonly fallback?: string }>>;
  readonly trunks: readonly MediaKeys[];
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
    one.type === 'internal' && (one.media ?? one.mediaOptions) !== undefined
      ? valueError(
          ['sip', 'listeners', at, one.media === undefined ? 'mediaOptions' : 'media'],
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
  const check = (path: KeyPath, keys: MediaKeys): ConfigError[] => {
    const { media: setting = 'none', mediaOptions: options } = keys;
    const missing = (key: KeyPath, message: string, needed: string): ConfigError[] => [
      valueError([...path, ...key], message, `add ${needed}, or remove this key`),
    ];
    if (section === undefined && setting !== 'none')
      return missing(['media'], `media: ${setting} needs a media engine`, 'media.engines');
    if (section === undefined && options !== undefined)
      return missing(['mediaOptions'], 'mediaOptions needs a media engine', 'media.engines');
    if (options?.interface === undefined || section?.interfaces !== undefined) return [];
    const message = 'mediaOptions.interface needs the names of the other two interfaces';
    return missing(['mediaOptions', 'interface'], message, 'media.interfaces');
  };
  return [
    ...trunks.flatMap((one, at) => check(['trunks', at], one)),
    ...sip.listeners.flatMap((one, at) => check(['sip', 'listeners', at], one)),
    ...Object.entries(pools).flatMap(([name, one]) => check(['pools', name], one)),
  ];
}
