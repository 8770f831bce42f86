import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { requireNamespaces } from '../../support/namespaces.ts';
import { requireTool } from '../../support/tools.ts';
import { asked } from '../../support/waiting.ts';
import { callsAround, checkConference, unreplicatedCallsMax, PublishedPort } from './clients.ts';
import { Engine, type Container } from './engine.ts';
import { runPod, startClusterDns, template } from './pods.ts';

/** Runs the manifest's readiness probe, and returns the set of ready pods, which it keeps up to date. */
function readyPods(t: TestContext, pods: readonly Container[]): ReadonlySet<Container> {
  const { httpGet, periodSeconds, failureThreshold } = template.readinessProbe;
  const ready = new Set<Container>();
  for (const pod of pods) {
    let failures = 0;
    const probe = async (): Promise<void> => {
      const url = `http://${pod.station.address}:7948${httpGet.path}`;
      const signal = AbortSignal.timeout(periodSeconds * 1_000);
      const response = await fetch(url, { signal }).catch(() => undefined);
      failures = response?.ok === true ? 0 : failures + 1;
      if (failures === 0) ready.add(pod);
      if (failures >= failureThreshold) ready.delete(pod);
    };
    void probe();
    const timer = setInterval(() => void probe(), periodSeconds * 1_000);
    t.after(() => {
      clearInterval(timer);
    });
  }
  return ready;
}

it('deploy/kubernetes.yaml forms one cluster in any namespace', async (t) => {
  if (!requireNamespaces(t) || !requireTool('sipp', t)) return;
  const service = await PublishedPort.open(t);
  const engine = new Engine(t, ['sailring-0', 'sailring-1', 'sailring-2']);
  await startClusterDns(t, engine);
  const pods = engine.network.stations.map((station) => runPod(engine, station, service.address));
  const [first, second, third] = pods;
  assert.ok(first && second && third);
  await Promise.all(pods.map((pod) => pod.started()));
  await third.linkedTo(2);
  const ready = readyPods(t, pods);
  await asked(() => ready.size === pods.length);
  // All calls enter at the pod that fails or stops next, which is the worst case.
  let endpoints = [second, first, third];
  service.target = () => endpoints.find((pod) => ready.has(pod))?.station.address;

  await t.test('routes the calls and the page of a conference to one pod', async (t) => {
    for (let room = 40; room < 48; room++)
      await checkConference(t, service, third.station.address, room);
  });

  await t.test('loses only calls that are being answered when a pod is deleted', async (t) => {
    let unanswered = 0;
    const { failed, complaints } = await callsAround(t, service, async () => {
      // The Service removes a terminating pod while its preStop hook delays SIGTERM.
      endpoints = [first, third];
      unanswered = service.unanswered;
      second.signal('SIGTERM');
      assert.equal(await second.exited, 0);
    });
    assert.ok(failed <= unanswered, complaints + second.output);
  });

  await t.test('loses only calls that were not yet replicated when a pod is killed', async (t) => {
    const { failed, complaints } = await callsAround(t, service, () => {
      first.signal('SIGKILL');
      return asked(() => !ready.has(first));
    });
    assert.ok(failed <= service.unanswered + unreplicatedCallsMax, complaints);
  });
});
