import { z } from 'zod';
import { alternatives, type JsonSchema } from './json-schema.ts';
import type { ConfigError } from './problem.ts';
import type { Resolver } from './resolve.ts';
import { withValueForms } from './value-forms.ts';
import { admin, adminErrors, resolveAdmin, type AdminConfig } from './sections/admin.ts';
import {
  application,
  applicationErrors,
  inheritTimeouts,
  resolveApplication,
  type ApplicationConfig,
  type ApplicationSettings,
} from './sections/application.ts';
import { cluster } from './sections/cluster.ts';
import {
  gossip,
  gossipErrors,
  hasSeeds,
  resolveGossip,
  type GossipConfig,
} from './sections/gossip.ts';
import { health } from './sections/health.ts';
import { hep, resolveHep, type HepConfig } from './sections/hep.ts';
import { http, httpErrors, resolveHttp, type HttpConfig } from './sections/http.ts';
import {
  instances,
  instancesErrors,
  noInstances,
  type InstancesConfig,
} from './sections/instances.ts';
import { link, linkErrors, resolveLink } from './sections/link.ts';
import { media, mediaErrors } from './sections/media.ts';
import {
  drainKeys,
  log,
  nameFromHost,
  peerKeys,
  processKeys,
  resolveLog,
} from './sections/peer.ts';
import { outbound, outboundErrors } from './sections/outbound.ts';
import { poolErrors, pools } from './sections/pools.ts';
import { resolveRemoteSettings } from './sections/remote-settings.ts';
import { resolveRules, rules } from './sections/rules.ts';
import { storeErrors } from './sections/session-store.ts';
import { resolveSip, sip, sipErrors, type SipConfig } from './sections/sip.ts';
import { resolveStamps, stampErrors, stamps, type StampConfig } from './sections/stamps.ts';
import { resolveTrunks, trunkErrors, trunks, type TrunkConfig } from './sections/trunks.ts';
import { listenAddresses, noListenerErrors, portErrors } from './sockets.ts';
import type { Parsed, Resolved } from './values.ts';
import { acme, acmeErrors, resolveAcme } from './sections/acme.ts';

/*
 * Assembles the configuration from the files in `sections/`.
 *
 * Each key is defined once, in its section: the zod schema gives its validation, its TypeScript type, its default and
 * its description, and `.meta({ reloadable: true })` marks a key that a reload applies. The JSON Schema, the reference
 * page and the suggestions in errors are all derived from that definition. To add a key, add it to its section and run
 * `npm run docs`.
 *
 * A section file also holds the checks between its keys, and the step that reads its secrets and resolves its paths. A
 * check that involves two sections belongs to the one that depends on the other, so that imports form no cycle. The
 * order of keys here is the order of the JSON Schema.
 */

const schema = z.strictObject({
  ...processKeys,
  cluster: cluster
    .prefault({})
    .describe('Identity of the cluster, and readiness during partitions and rule changes.'),
  gossip: gossip.prefault({}).describe('Cluster membership and failure detection.'),
  link: link.prefault({}).describe('Connections between peers, which relay SIP and HTTP.'),
  stamps: stamps
    .prefault({})
    .describe('Signing of stamps: the affinity tokens in Record-Route, Path and cookies.'),
  sip: sip.prefault({}).describe('The SIP proxy.'),
  trunks,
  outbound,
  media,
  http: http.prefault({}).describe('The HTTP proxy.'),
  acme: acme
    .exactOptional()
    .describe(
      "The ACME CA, such as Let's Encrypt, that issues the certificates of listeners with `tls.acme`.",
    ),
  rules: rules.prefault({}).describe('Routing rules (Data Centric Rules).'),
  application: application.exactOptional(),
  instances: instances
    .exactOptional()
    .describe(
      'Remote servers: backends that run no peer of their own. Every peer sends requests to them directly.',
    ),
  pools,
  health: health.prefault({}).describe('Health checks of upstream and remote servers.'),
  hep: hep
    .exactOptional()
    .describe(
      'HEP capture server, such as Homer or sngrep, that receives a copy of every SIP message.',
    ),
  ...peerKeys,
  admin: admin
    .prefault({})
    .describe('The admin server: dashboard, API, metrics and health endpoints.'),
  ...drainKeys,
  log: log.prefault({}).describe('The log on standard error, the access log and the call records.'),
});

/** The content of the file with its defaults, before secrets are read and paths are resolved. */
export type Settings = Resolved<Parsed<typeof schema>, { application: ApplicationSettings }>;

/** The settings with secrets read and paths absolute. Only the sections whose type changes are listed. */
export type ResolvedSettings = Resolved<
  Settings,
  {
    name: string;
    /** Set if the file has no `name`, so that the peer is named after its host. */
    hasDerivedName?: true;
    /** Set if the file has no `dataDir`, and `sailring start` has filled in the default folder. */
    hasDefaultDataDir?: true;
    application: ApplicationConfig;
    gossip: GossipConfig;
    stamps: StampConfig;
    sip: SipConfig;
    trunks: readonly TrunkConfig[];
    http: HttpConfig;
    instances: InstancesConfig;
    hep?: HepConfig;
    admin: AdminConfig;
  }
>;

/** An error that zod found in the keys or types. `shape-errors.ts` turns it into a message. */
export type ShapeIssue = z.core.$ZodIssue;

/** Checks the shape of a file's content and fills in defaults. */
export function checkShape(
  content: unknown,
): { ok: true; settings: Settings } | { ok: false; issues: readonly ShapeIssue[] } {
  const result = schema.safeParse(content, { reportInput: true });
  if (!result.success) return { ok: false, issues: result.error.issues };
  const { data } = result;
  const application = inheritTimeouts(data.application ?? { kind: 'none' }, data.http, content);
  return { ok: true, settings: { ...data, application } };
}

/**
 * Returns the errors that involve several configuration keys: keys that contradict each other, require each other, or
 * are unsafe together.
 */
export function checkRelations(settings: Settings): ConfigError[] {
  const { application } = settings;
  const sockets = listenAddresses(settings);
  const hasSipServers =
    settings.instances !== undefined ||
    (application.kind === 'upstream' && application.sip !== undefined);
  return [
    ...gossipErrors(settings.gossip),
    ...linkErrors(settings.link),
    ...stampErrors(settings.stamps, sockets, hasSeeds(settings.gossip)),
    ...sipErrors(settings.sip, hasSipServers),
    ...trunkErrors(settings.trunks, settings.sip),
    ...outboundErrors(settings),
    ...mediaErrors(settings),
    ...httpErrors(settings.http),
    ...acmeErrors(settings),
    ...noListenerErrors(settings),
    ...applicationErrors(settings),
    ...storeErrors(application, settings.gossip),
    ...instancesErrors(settings),
    ...poolErrors(settings),
    ...adminErrors(settings.admin),
    ...portErrors(sockets),
  ];
}

/** Reads secrets and makes paths absolute. The resolver collects the errors. */
export function resolveSettings(settings: Settings, resolver: Resolver): ResolvedSettings {
  const {
    name,
    gossip,
    stamps,
    admin,
    link,
    sip,
    http,
    rules,
    application,
    dataDir,
    hep,
    ...rest
  } = settings;
  return {
    ...rest,
    name: name ?? nameFromHost(resolver.world.hostname),
    ...(name === undefined && { hasDerivedName: true }),
    gossip: resolveGossip(gossip, resolver),
    link: resolveLink(link, resolver),
    sip: resolveSip(sip, resolver),
    trunks: resolveTrunks(settings.trunks, resolver),
    http: resolveHttp(http, resolver),
    ...(rest.acme && { acme: resolveAcme(rest.acme, resolver) }),
    stamps: resolveStamps(stamps, resolver),
    rules: resolveRules(rules, resolver),
    application: resolveApplication(application, resolver),
    instances: resolveRemoteSettings(settings.instances ?? noInstances, resolver),
    ...(hep === undefined ? {} : { hep: resolveHep(hep, resolver) }),
    log: resolveLog(settings.log, resolver),
    ...(dataDir === undefined ? {} : { dataDir: resolver.absolute(dataDir) }),
    admin: resolveAdmin(admin, resolver),
  };
}

let jsonSchema: JsonSchema | undefined;

/**
 * Returns the JSON Schema of the configuration without `{ env: NAME }` and durations such as `30s`. `value-forms.ts`
 * adds those two forms.
 */
export function plainJsonSchema(): JsonSchema {
  jsonSchema ??= z.toJSONSchema(schema, { io: 'input' }) as JsonSchema;
  return jsonSchema;
}

/**
 * Returns the JSON Schema (2020-12) of a configuration file, for editors. It allows `{ env: NAME }` and durations such
 * as `30s`.
 */
export function configJsonSchema(): Record<string, unknown> {
  return withValueForms(plainJsonSchema());
}

/**
 * Returns whether a reload applies a key such as `sip.algorithm`: its definition, or that of a group around it, has
 * `.meta({ reloadable: true })`. A list stands for its entries.
 */
export function isReloadable(key: string): boolean {
  let schemas: readonly JsonSchema[] = [plainJsonSchema()];
  return key.split('.').some((name) => {
    schemas = schemas
      .flatMap((parent) => alternatives(parent.items ?? parent))
      .flatMap(({ properties }) => properties?.[name] ?? []);
    return schemas.some(({ reloadable }) => reloadable);
  });
}
