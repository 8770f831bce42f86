import { LimitedLog } from '../../../base/limited-log.ts';
import { NetworkSet, parseAddress } from '../../../base/network.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import { parseHostPort } from '../../config/address.ts';
import { applicationSources, type Config } from '../../config/index.ts';
import { Attempts } from './attempts.ts';
import { BanList, type Ban, type BanScreen } from './ban-list.ts';
import { banStage, dryBanStage } from './ban-stage.ts';
import { guesserNotes } from './guesser-notes.ts';
import { Evidence } from './evidence.ts';
import { Logins } from './logins.ts';
import type { BanParts } from './parts.ts';
import { scopeOf } from '../../../proxy/sip-proxy/flows/hidden-client.ts';
import type { Note } from '../../../observability/status/shape.ts';
import {
  gatewayNames,
  sourceNetworks,
  type Trunks,
} from '../../../proxy/sip-proxy/trunks/trunks.ts';
import type { ClusterNode } from '../../core/cluster-node.ts';
import type { Feature, FeatureStage } from '../feature.ts';

type BanNode = Pick<ClusterNode, 'config' | 'instance' | 'tables' | 'view' | 'world'>;

/** Builds the tables and the stage of the bans, and decides which sources they apply to. */
export class Bans implements BanScreen, Feature {
  readonly sipStage: FeatureStage = {
    place: 'screen',
    create: () => banStage(this),
    createDry: () => dryBanStage(this),
  };
  readonly observers: readonly Attempts[];
  readonly list: BanList;
  readonly logins: Logins;
  readonly #node: BanNode;
  readonly #trunks: Trunks;
  readonly #evidence: Evidence;
  readonly #log: LimitedLog;
  /** The exempt networks, and the view and configuration from which they were derived. */
  #exempt: { readonly from: readonly unknown[]; readonly networks: NetworkSet } | undefined;

  constructor(node: BanNode, trunks: Trunks) {
    const { config, tables, world } = node;
    const { clock, counters } = world;
    this.#node = node;
    this.#trunks = trunks;
    this.#log = new LimitedLog(world.log, clock.now);
    const parts: BanParts = {
      ...{ tables, clock, counters },
      settings: () => (config.sip.protection.ban === false ? undefined : config.sip.protection.ban),
      isEnforcedAt: (source) => this.isEnforcedAt(source),
      isExempt: (address) => this.isExempt(address),
    };
    const logins = new Logins(parts, (source, account) => this.list.review(source, account));
    this.logins = logins;
    this.list = new BanList({ ...parts, logins, onFound: (ban) => this.#report(ban) });
    this.#evidence = new Evidence({ ...parts, logins, list: this.list });
    this.observers = [new Attempts({ ...parts, logins, evidence: this.#evidence })];
  }

  isAutomatic(): boolean {
    return this.#node.config.sip.protection.ban !== false;
  }

  isStrict(): boolean {
    return typeof this.#node.config.sip.protection.ban === 'object';
  }

  /** By default a private address is not banned, because it may be a sprayer that hides all clients. */
  isEnforcedAt(source: string): boolean {
    return this.isStrict() || (this.isAutomatic() && scopeOf(source.split('/')[0]!) === 'public');
  }

  /** Whether an address or a whole network is never banned. */
  isExempt(network: string): boolean {
    const { config, view } = this.#node;
    const from = [view(), config.sip, config.trunks];
    if (this.#exempt?.from.every((it, at) => it === from[at]) !== true)
      this.#exempt = { from, networks: new NetworkSet(exemptNetworks(config, view())) };
    if (this.#exempt.networks.around(network).length > 0) return true;
    return config.trunks.length > 0 && this.#trunks.at(network).length > 0;
  }

  notes(): Note[] {
    return guesserNotes(this.list.all());
  }

  stop(): void {
    this.#evidence.stop();
  }

  /** One process of every peer logs, so that a tool such as fail2ban can act on each host. The account comes last, because the sender chose it. */
  #report({ address, failures, kind, account, isLonePhone }: Ban): void {
    const { config, instance } = this.#node;
    if (config.name !== instance) return;
    const isBanned = kind === 'automatic' && this.isAutomatic();
    this.#log.warn(
      { source: address, failures, isBanned, ...(account === undefined ? {} : { account }) },
      isLonePhone
        ? 'wrong password: one account fails repeatedly at an address with registered phones or answered calls'
        : 'password guessing: repeated authentication failures from one source',
    );
  }
}

/** Lists the allowed sources, the carriers, the front ends, and the cluster's own peers and servers. */
function exemptNetworks({ sip, http, trunks, application }: Config, view: ClusterView): string[] {
  const hostPorts = [
    ...[...view.instances.values()].flatMap((it) => [it.host, it.sipInternal, ...it.applications]),
    ...[...sip.listeners, sip.internal].flatMap((it) => [it.address, it.advertise ?? '']),
    ...trunks.flatMap(gatewayNames),
    ...sip.aliases,
    ...(sip.floating?.public ?? []),
    sip.floating?.internal ?? '',
    sip.publicAddress ?? '',
  ];
  return [
    ...sip.protection.allow,
    ...trunks.flatMap(sourceNetworks),
    ...sip.listeners.flatMap(({ proxyProtocol }) => proxyProtocol),
    ...http.trustedProxies,
    ...applicationSources(application),
    ...hostPorts
      .map((text) => parseHostPort(text)?.host ?? text)
      .filter((host) => parseAddress(host) !== undefined),
  ];
}
