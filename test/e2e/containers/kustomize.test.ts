import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { parseAllDocuments } from 'yaml';
import { temporaryTree } from '../../support/file-tree.ts';
import { freeSipPorts } from '../../support/free-port.ts';
import { optionalTool, requireTool } from '../../support/tools.ts';
import { asked } from '../../support/waiting.ts';
import { repository, shipped } from './engine.ts';

type Kubectl = (...args: string[]) => Promise<string>;

/** Returns a kubectl that ignores the user's kubeconfig, so that it can never reach a real cluster. */
function kubectlWith(options: readonly string[]): Kubectl {
  const env = { ...process.env, KUBECONFIG: '/dev/null' };
  return async (...args) =>
    (await promisify(execFile)('kubectl', [...args, ...options], { cwd: repository, env })).stdout;
}

/** Starts a Kubernetes API server on loopback. It validates and stores objects, and nothing runs them. */
async function startApiServer(t: TestContext): Promise<Kubectl> {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-apiserver-'));
  const [clientPort, peerPort, apiPort] = await freeSipPorts(3);
  const token = randomUUID();
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  writeFileSync(join(folder, 'key.pem'), privateKey.export({ type: 'sec1', format: 'pem' }));
  writeFileSync(join(folder, 'tokens.csv'), `${token},test,test,system:masters\n`);
  const etcd = `http://127.0.0.1:${clientPort!}`;
  const children = [
    `etcd --listen-client-urls=${etcd} --advertise-client-urls=${etcd} --listen-peer-urls=http://127.0.0.1:${peerPort!}`,
    `kube-apiserver --etcd-servers=${etcd} --bind-address=127.0.0.1 --secure-port=${apiPort!} --cert-dir=.
      --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24
      --token-auth-file=tokens.csv --service-account-issuer=test
      --service-account-key-file=key.pem --service-account-signing-key-file=key.pem`,
  ].map((line) => {
    const [program, ...args] = line.split(/\s+/u);
    return spawn(program!, args, { cwd: folder, stdio: ['ignore', 'ignore', 'pipe'] });
  });
  let log = '';
  for (const { stderr } of children) stderr.on('data', (data: Buffer) => (log += data.toString()));
  const exits = children.map((child) => once(child, 'exit'));
  t.after(async () => {
    for (const child of children) child.kill('SIGKILL');
    await Promise.all(exits);
    rmSync(folder, { recursive: true });
  });
  const kubectl = kubectlWith([
    `--server=https://127.0.0.1:${apiPort!}`,
    `--token=${token}`,
    `--certificate-authority=${folder}/apiserver.crt`,
    `--cache-dir=${folder}/cache`,
  ]);
  await asked(async () => {
    for (const { exitCode } of children) assert.equal(exitCode, null, log.slice(-2_000));
    if (!log.includes('Serving securely')) return false;
    return (await kubectl('get', '--raw=/readyz').catch(() => '')) === 'ok';
  });
  return kubectl;
}

describe('The Kustomize base with the example overlay', () => {
  it('renders with the namespace, image, address, files and servers of the overlay', async (t) => {
    if (!optionalTool('kubectl', t)) return;
    const text = await kubectlWith([])('kustomize', 'examples/kubernetes');
    const objects = parseAllDocuments(text).map(
      (document) =>
        document.toJS() as { metadata: { namespace: string }; data?: Record<string, string> },
    );
    const namespaces = objects.map(({ metadata }) => metadata.namespace);
    assert.deepEqual(namespaces, new Array(6).fill('telephony'));
    assert.match(text, /image: registry\.example\.com\/sailring:/u);
    assert.deepEqual(text.match(/sip\.example\.\w+:5060/gu), ['sip.example.org:5060']);
    const data = objects.find((object) => object.data !== undefined)?.data ?? {};
    assert.deepEqual(Object.keys(data), ['kamailio.cfg', 'nginx.conf', 'peer.yaml', 'rules.xml']);
    for (const [name, content] of Object.entries(data))
      assert.equal(content, shipped(`examples/kubernetes/${name}`));
    // The peer and both servers have a memory limit.
    assert.equal(text.match(/limits:\s+memory:/gu)?.length, 3);
  });

  it('renders the host network and the policy for audio once their lines are uncommented', async (t) => {
    if (!optionalTool('kubectl', t)) return;
    const folder = temporaryTree(t, {});
    for (const name of ['deploy', 'examples/kubernetes'])
      cpSync(join(repository, name), join(folder, name), { recursive: true });
    const file = 'examples/kubernetes/kustomization.yaml';
    writeFileSync(join(folder, file), shipped(file).replaceAll('# - ', '- '));
    const text = await kubectlWith([])('kustomize', join(folder, 'examples/kubernetes'));
    assert.match(text, /dnsPolicy: ClusterFirstWithHostNet\n.*hostNetwork: true/su);
    assert.match(text, /name: sailring-audio\n +namespace: telephony/u);
  });

  it('is accepted by an API server under the restricted Pod Security Standard', async (t) => {
    if (!optionalTool('kubectl', t) || !optionalTool('kube-apiserver', t)) return;
    if (!requireTool('etcd', t)) return;
    const kubectl = await startApiServer(t);
    await kubectl('create', 'namespace', 'telephony');
    await kubectl('label', 'namespace', 'telephony', 'pod-security.kubernetes.io/warn=restricted');
    const strict = ['--validate=strict', '--warnings-as-errors'];
    const created = await kubectl('apply', '-k', 'examples/kubernetes', ...strict);
    assert.equal(created.match(/ created$/gmu)?.length, 6);
  });
});
