import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { it } from 'node:test';
import { parse } from 'yaml';
import { requireNamespaces } from '../../support/namespaces.ts';
import { startSipp } from '../../support/sipp-process.ts';
import { requireTool } from '../../support/tools.ts';
import { asked } from '../../support/waiting.ts';
import { PublishedPort } from './clients.ts';
import { Engine, shipped } from './engine.ts';
import { configMap, runPod, secret, startClusterDns, type Variable } from './pods.ts';

const ofOverlay = (name: string): string => shipped(`examples/kubernetes/${name}`);
const { configMapGenerator } = parse(ofOverlay('kustomization.yaml')) as {
  configMapGenerator: [{ files: string[] }];
};
const data = Object.fromEntries(configMapGenerator[0].files.map((name) => [name, ofOverlay(name)]));
const patch = parse(ofOverlay('pod.yaml')) as {
  spec: {
    template: {
      spec: {
        containers: [{ env: Variable[] }];
        initContainers: { command: string[]; restartPolicy: string }[];
      };
    };
  };
};
const {
  containers: [peer],
  initContainers: servers,
} = patch.spec.template.spec;

it("The overlay's peer.yaml differs from that of the base only in the application and the admin tokens", () => {
  const [own, base] = [data, configMap.data].map((files) => ({
    ...(parse(files['peer.yaml']!) as object),
    application: undefined,
    admin: undefined,
  }));
  assert.deepEqual(own, base);
});

it("The overlay's servers keep running while the peer drains", () => {
  assert.deepEqual(
    servers.map(({ restartPolicy }) => restartPolicy),
    ['Always', 'Always'],
  );
});

it("The overlay sends a conference's call and page to the servers of one pod", async (t) => {
  if (!requireNamespaces(t) || !requireTool('sipp', t)) return;
  if (!requireTool('kamailio', t) || !requireTool('nginx', t)) return;
  const service = await PublishedPort.open(t);
  const engine = new Engine(t, ['sailring-0', 'sailring-1']);
  await startClusterDns(t, engine);
  const files = Object.fromEntries(
    Object.entries(data).map(([name, text]) => [`/etc/sailring/${name}`, text]),
  );
  const pods = engine.network.stations.map((station) => {
    for (const { command } of servers) {
      const server = engine.runServer(station.name, command, files);
      // A server that exits removes the pod's address, so only its output shows the cause of the failure.
      void server.exited.then((code) => {
        if (code !== null) t.diagnostic(server.output);
      });
    }
    return runPod(engine, station, service.address, data, peer.env);
  });
  await Promise.all(pods.map((pod) => pod.started()));
  const [ingress] = pods;
  assert.ok(ingress);
  await ingress.linkedTo(1);
  service.target = () => ingress.station.address;

  const admin = `http://${ingress.station.address}:7948`;
  const headers = { authorization: `Bearer ${secret['read']!}`, connection: 'close' };
  assert.match(await (await fetch(`${admin}/metrics`, { headers })).text(), /^sailring_/mu);
  assert.equal((await fetch(`${admin}/reload`, { method: 'POST', headers })).status, 403);

  const podOfPage = async (room: number): Promise<string> => {
    const url = `http://${ingress.station.address}:8080/?ConferenceName=${room}`;
    return (await (await fetch(url, { headers: { connection: 'close' } })).text()).trim();
  };
  // The test needs one conference on each pod, so that one call crosses the link between the peers.
  const names = pods.map(({ station }) => station.name);
  const rooms: number[] = [];
  let room = 0;
  for (const name of names) {
    await asked(async () => (await podOfPage(++room)) === name);
    rooms.push(room);
  }
  const rows = engine.pathIn('sailring-0', 'rooms.csv');
  writeFileSync(rows, `SEQUENTIAL\n${rooms.join('\n')}\n`);
  const sipp = await startSipp(t, {
    scenario: 'conference-caller',
    target: service.address,
    args: ['-inf', rows, '-m', '2'],
    logMessages: true,
  });
  const { successful, complaints } = await sipp.done;
  assert.equal(successful, 2, complaints);
  assert.deepEqual(
    (await sipp.logged()).flatMap(({ servedBy }) => [...servedBy]),
    names,
  );
});
