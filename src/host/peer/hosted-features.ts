import type { Logger } from 'pino';
import type { Route } from '../admin/route.ts';
import type { Config } from '../config/index.ts';
import type { Core } from '../core/core.ts';
import type { FeatureHost, HostedPart, Service } from '../features/feature.ts';
import { featureDefinitions } from '../features/index.ts';
import type { IssuedPairs } from '../io/accept/tls-credentials.ts';
import type { CopyMessage, SipMirror } from '../io/sip-mirror.ts';

/** Runs the hosted parts of the features, and holds what they give to the sockets. */
export class HostedFeatures implements SipMirror {
  copy: CopyMessage | undefined = undefined;
  #supplier: IssuedPairs | undefined;
  readonly #parts: HostedPart[] = [];

  readonly issued: IssuedPairs = (names) => this.#supplier?.(names);

  get services(): Service[] {
    return this.#parts.flatMap(({ services }) => services ?? []);
  }

  get routes(): Route[] {
    return this.#parts.flatMap(({ routes = [] }) => routes);
  }

  get rulesDigests(): string[] {
    return this.#parts.flatMap(({ rulesDigest }) => rulesDigest ?? []);
  }

  async load(core: Core, log: Logger, reloadCertificates: () => void): Promise<void> {
    const peer: FeatureHost = {
      node: core,
      log,
      tapSip: (copy) => (this.copy = copy),
      supplyCertificates: (supplier) => (this.#supplier = supplier),
      reloadCertificates,
    };
    for (const definition of featureDefinitions)
      this.#parts.push((await definition.host?.(core.features.of(definition), peer)) ?? {});
  }

  /** See {@link HostedPart.prepareReload}. */
  async prepareReload(config: Config, undo: DisposableStack): Promise<() => readonly string[]> {
    const prepared: ((() => readonly string[]) | undefined)[] = [];
    for (const part of this.#parts) prepared.push(await part.prepareReload?.(config, undo));
    return () => prepared.flatMap((use) => use?.() ?? []);
  }

  reload(keys: readonly string[]): void {
    for (const part of this.#parts) part.reload?.(keys);
  }
}
