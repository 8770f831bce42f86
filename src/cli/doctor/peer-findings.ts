import type { Overview } from '../../admin/overview/shape.ts';
import type { PeerStatus } from '../../admin/status.ts';
import { isRecord } from '../../base/is-record.ts';
import { finding, type Finding } from './finding.ts';
import type { Settings } from './targets.ts';

/** The keys that must be equal on all peers, and whose values the peers do not compare by gossip. */
const sharedKeys = [
  ...['sip.fallbackKey', 'sip.floating', 'sip.sourceHeader', 'sip.registrationAffinity'],
  ...['sip.protection.ban', 'trunks', 'application.proxyKeep', 'rules.mergeSimilarKeys'],
  ...['http.contextRoots', 'http.sessionIds', 'http.affinityKeys', 'http.overload.enabled'],
  'http.hashBalanceFactor',
];

/** A key has no effect on a peer that does not serve its protocol. */
function isUsed(key: string, { sip, http, application }: Settings): boolean {
  if (key.startsWith('rules.')) return true;
  if (key.startsWith('application.')) return application?.kind === 'upstream';
  return (key.startsWith('http.') ? http : sip).listeners.length > 0;
}

function valueText(key: string, settings: Settings): string {
  const value = key
    .split('.')
    .reduce<unknown>((inner, name) => (isRecord(inner) ? inner[name] : undefined), settings);
  // The paths of a trunk's TLS files may differ between hosts.
  const isPath = (name: string): boolean => ['ca', 'certificate', 'key'].includes(name);
  return JSON.stringify(value ?? false, (name, inner: unknown) =>
    isPath(name) ? undefined : inner,
  );
}

/** Neither the order of the engines nor the addresses of the listeners affect the media of a call. */
function mediaDifferences(own: Settings, running: Settings): string[] {
  const values: Record<string, (settings: Settings) => string[]> = {
    'media.engines': ({ media }) =>
      media?.engines.map(({ name, address, weight }) => `${name} ${address} ${weight}`) ?? [],
    'media.interfaces': (settings) => [valueText('media.interfaces', settings)],
    'media.followSource': ({ media }) => [String(media?.followSource ?? false)],
    'pools.*.media': ({ pools = {} }) =>
      Object.entries(pools).flatMap(([name, { media = 'rtp' }]) =>
        media === 'rtp' ? [] : `${name} ${media}`,
      ),
    'sip.listeners[].media': ({ sip }) =>
      sip.listeners.flatMap(({ transport, media }) =>
        media === undefined ? [] : `${transport} ${media}`,
      ),
  };
  return Object.entries(values)
    .filter(([, read]) => read(own).sort().join() !== read(running).sort().join())
    .map(([key]) => key);
}

/** Reports each media engine as the running peers see it. */
export function engineFindings({ engines = [], problems }: Overview): Finding[] {
  return engines.map(({ name, address, state, cause }) => {
    const check = `media engine ${name}`;
    const problem = problems.find(({ kind, subject }) => kind === 'media' && subject === name);
    const remedy = problem?.advice?.replace(/^./u, (first) => first.toLowerCase());
    if (problem !== undefined)
      return finding(state === 'down' ? 'failed' : 'warning', check, cause ?? state, remedy);
    return state === 'unknown'
      ? finding('skipped', check, 'no health check has ended yet')
      : finding('ok', check, `${address} is ${state}`);
  });
}

/** Compares the settings of this host with those that a peer runs, which may be the peer of this host. */
export function settingsFinding(own: Settings, running: Settings): Finding {
  const check = `settings ${running.name}`;
  const keys = sharedKeys.filter(
    (key) =>
      isUsed(key, own) && isUsed(key, running) && valueText(key, own) !== valueText(key, running),
  );
  if (isUsed('media', own) && isUsed('media', running))
    keys.push(...mediaDifferences(own, running));
  if (keys.length === 0)
    return finding('ok', check, 'the shared settings equal those of this host');
  const text = `it runs with other values than the file of this host: ${keys.join(', ')}`;
  return finding('failed', check, text, 'give all peers the same values, and restart them');
}

/**
 * Reports the differences that the peer has found by gossip.
 *
 * @param fileDigest the announced digest of the rule file on disk
 */
export function gossipFindings(
  { name, rules, differences }: Pick<PeerStatus, 'name' | 'rules' | 'differences'>,
  fileDigest: string | undefined,
): Finding[] {
  const found = differences.map(({ peer, text, isHarmful }) =>
    finding(isHarmful ? 'failed' : 'warning', 'peers', `${peer} ${text}`),
  );
  if (found.length === 0)
    found.push(finding('ok', 'peers', 'no mismatch of keys, links, clocks or pools'));
  if (rules.odd.length > 0) {
    const text = `the rules of ${rules.odd.join(', ')} differ from those of the cluster`;
    const remedy =
      'install the same rule file and prefix table on all peers, and run "sailring reload"';
    return [...found, finding('failed', 'rules', text, remedy)];
  }
  if (rules.source !== 'cluster' && fileDigest !== undefined && fileDigest !== rules.digest) {
    const text = `${name} runs other rules than those in its rule file or prefix table`;
    return [...found, finding('warning', 'rules', text, 'run "sailring reload"')];
  }
  return [...found, finding('ok', 'rules', `all ready peers run the same rules (${rules.digest})`)];
}
