import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { trunkMetrics } from '../../src/host/admin/metrics/status-metrics.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overview as shape, type Overview } from '../../src/observability/status/shape.ts';
import { explainedText } from '../../src/cli/explain/explained-text.ts';
import { overviewTables, problemLines } from '../../src/cli/status/overview-text.ts';
import { explainSip } from '../../src/observability/diagnostics/explain/explain-sip.ts';
import type { Explanation } from '../../src/observability/diagnostics/explain/index.ts';
import type { SavedRequest } from '../../src/observability/diagnostics/explain/saved-request.ts';
import { callNamed } from '../../src/observability/diagnostics/trace/index.ts';
import { account } from './site/account-carrier.ts';
import { serialize, uriOf } from './site/text-message.ts';
import { registering, TrunkSite } from './site/trunk-site.ts';

const numbers = { country: 'GB', format: 'national' };

function watchedSite(trunk: object): TrunkSite {
  const rig = new TrunkSite({ trunk, countsRequests: true, keys: { trace: true } });
  for (const { core } of rig.site.cluster.running)
    core.monitor.start({ version: '1.2.3', notices: () => [], fileError: () => undefined });
  return rig;
}

async function look(rig: TrunkSite): Promise<Overview> {
  const { world, monitor } = rig.site.cluster.peer('p2').core;
  const gathered = overviewSource({ ...world, monitor })({ hasHistory: false });
  rig.run(100);
  return shape.parse(await gathered);
}

const problemOf = async (rig: TrunkSite): Promise<string> => problemLines(await look(rig))[0] ?? '';

describe('the status of a trunk with an account', () => {
  it('shows the registration and the converted numbers, also in the metrics and in explain', async () => {
    const rig = watchedSite({ ...registering, numbers });
    rig.establish(rig.callOut());
    const overview = await look(rig);
    assert.deepEqual(overview.problems, []);
    assert.match(
      overviewTables(overview).join('\n'),
      /^acme +by p\d at 203\.0\.113\.1:5060 +GB national: 0 in, 1 out$/mu,
    );
    const { core } = rig.site.cluster.peer('p2');
    const metrics = trunkMetrics({ trunks: core.features.trunks.monitor.status }).join('');
    assert.match(metrics, /^sailring_trunk_registered\{trunk="acme"\} 1$/mu);

    const bytes = serialize([
      'INVITE sip:02079460123@example.com SIP/2.0',
      'Via: SIP/2.0/UDP 203.0.113.1;branch=z9hG4bK1',
      'From: <sip:anonymous@example.com>;tag=1',
      'To: <sip:02079460123@example.com>',
      'Call-ID: 1',
      'CSeq: 1 INVITE',
    ]);
    const { sip: options, surroundings } = core.explainable()!;
    const source = { address: '203.0.113.1', port: 5060 };
    const scene = { options, surroundings, stampKeys: [] };
    const explained = await explainSip({ bytes } as SavedRequest, source, scene);
    assert.match(
      explainedText(explained as Explanation),
      /registration by p\d.*Request-URI sip:02079460123@example\.com becomes sip:\+442079460123@/su,
    );
  });

  it('warns of a refresh that fails, and is critical once the registration has expired', async () => {
    const rig = watchedSite(registering);
    rig.carrier.password = 'changed';
    rig.run(70_000);
    assert.match(await problemOf(rig), /^WARNING: trunk acme .*cannot be refreshed \(401: wrong/u);
    rig.run(60_000);
    assert.match(await problemOf(rig), /^CRITICAL: trunk acme DOWN.*not registered \(401: wrong/u);
    rig.configure({ ...registering, credentials: { ...account, password: 'changed' } });
    rig.run(2_000);
    assert.equal(await problemOf(rig), '');
  });

  it('warns of a source name only while it has no address', async () => {
    const rig = watchedSite({ sources: ['sip.acme.example'] });
    let addresses: string[] = [];
    for (const { core } of rig.site.cluster.running)
      core.features.trunks.sources.start(
        (_, found) => found({ addresses }),
        () => undefined,
      );
    assert.match(
      await problemOf(rig),
      /^WARNING: trunk acme .*no address in DNS for source sip\.acme/u,
    );
    addresses = ['203.0.113.1'];
    rig.run(6_000);
    addresses = [];
    rig.run(6_000);
    assert.equal(await problemOf(rig), '');
  });

  it('warns for a minute after the carrier has rejected the credentials of a call', async () => {
    const rig = watchedSite({ credentials: { ...account, password: 'wrong' } });
    rig.callOut();
    rig.run(2_000);
    assert.match(await problemOf(rig), /^WARNING: trunk acme .*rejects the credentials/u);
    rig.run(60_000);
    assert.equal(await problemOf(rig), '');
  });
});

describe('a trunk at the border of the site', () => {
  const trunk = {
    credentials: account,
    register: true,
    hideTopology: true,
    accept: account,
    limits: { outgoing: { callDurationMs: '90m' } },
  };
  const summary = 'topology hidden, known by its password, outgoing calls end after 90 min';

  async function explain(rig: TrunkSite, address: string, lines: string[]): Promise<Explanation> {
    const { sip: options, surroundings } = rig.site.cluster.peer('p2').core.explainable()!;
    const bytes = serialize([...lines, `Via: SIP/2.0/UDP ${address};branch=z9hG4bK1`]);
    const scene = { options, surroundings, stampKeys: [] };
    return (await explainSip({ bytes } as SavedRequest, undefined, scene)) as Explanation;
  }

  it('is described by status, trace and explain, which also opens seals', async () => {
    const rig = watchedSite(trunk);
    const { callId } = rig.establish(rig.callOut())[0];
    assert.match(
      overviewTables(await look(rig)).join('\n'),
      new RegExp(`^acme +${summary}$`, 'mu'),
    );
    const hops = rig.site.cluster.running.flatMap(
      ({ core }) => core.trace!.hops({ calls: [callNamed(callId)] }).hops,
    );
    assert.deepEqual(
      hops.flatMap(({ border }) => border ?? []),
      [`trunk acme (${summary})`],
    );

    const dialled = await explain(rig, rig.servers[0]!.address, [
      'INVITE sip:1@acme.trunk.invalid SIP/2.0',
      ...[
        'From: <sip:a@example.com>;tag=1',
        'To: <sip:1@example.com>',
        'Call-ID: 1',
        'CSeq: 1 INVITE',
      ],
    ]);
    assert.match(explainedText(dialled), new RegExp(`border +${summary}`, 'u'));
    const invite = rig.atCarrier.findLast(({ method }) => method === 'INVITE')!;
    const bye = await explain(rig, '203.0.113.1', [
      `BYE ${uriOf(invite.first('contact'))} SIP/2.0`,
      `Route: ${invite.first('record-route')}`,
      ...[
        `From: ${invite.first('to')};tag=1`,
        `To: ${invite.first('from')}`,
        `Call-ID: ${callId}`,
        'CSeq: 1 BYE',
      ],
    ]);
    assert.match(explainedText(bye), /stamp +valid.*s1/u);
  });
});
