import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import dnsPacket from 'dns-packet';
import { parseAllDocuments } from 'yaml';
import type { Station } from '../../support/namespaces.ts';
import { forBusyMachine, shipped, type Container, type Engine } from './engine.ts';

/* Emulates the pods, the Secret and the DNS records of deploy/kubernetes.yaml. */

export interface Variable {
  readonly name: string;
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: string };
    readonly secretKeyRef?: { readonly key: string };
  };
}

interface PodContainer {
  readonly args: readonly string[];
  readonly env: readonly Variable[];
  readonly readinessProbe: {
    readonly httpGet: { readonly path: string };
    readonly periodSeconds: number;
    readonly failureThreshold: number;
  };
}

export const [configMap, statefulSet] = parseAllDocuments(shipped('deploy/kubernetes.yaml')).map(
  (document) => document.toJS() as unknown,
) as [
  { data: Record<string, string> },
  { spec: { serviceName: string; template: { spec: { containers: [PodContainer] } } } },
];
export const [template] = statefulSet.spec.template.spec.containers;
const searchDomains = ['telephony.svc.k8s.example', 'svc.k8s.example', 'k8s.example'];
export const secret: Readonly<Record<string, string>> = {
  gossip: randomBytes(32).toString('base64'),
  stamp: randomBytes(32).toString('hex'),
  admin: randomBytes(32).toString('hex'),
  read: randomBytes(32).toString('hex'),
};

/** Serves the records of the headless Service, in a namespace and a cluster domain that are not the defaults. */
export async function startClusterDns(t: TestContext, { network }: Engine): Promise<void> {
  const service = `${statefulSet.spec.serviceName}.${searchDomains[0]!}`;
  const socket = createSocket('udp4').bind(53, network.host);
  t.after(() => socket.close());
  socket.on('message', (query, from) => {
    const { id, questions } = dnsPacket.decode(query);
    const { name, type } = questions![0]!;
    const pods = name === service && type === 'A' ? network.stations : [];
    const answers = pods.map(({ address }) => ({ type: 'A' as const, name, data: address }));
    const flags = name === service ? 0 : 3;
    const response = dnsPacket.encode({ type: 'response', id, flags, questions, answers });
    socket.send(response, from.port, from.address);
  });
  await once(socket, 'listening');
}

/**
 * @param data the files of the ConfigMap
 * @param added the variables that an overlay adds to the peer's container
 */
export function runPod(
  engine: Engine,
  { name, address }: Station,
  publicAddress: string,
  data = configMap.data,
  added: readonly Variable[] = [],
  addedSecrets: Readonly<Record<string, string>> = {},
): Container {
  const sources: Readonly<Record<string, string>> = {
    ...secret,
    ...addedSecrets,
    'metadata.name': name,
    'status.podIP': address,
  };
  const valueOf = ({ valueFrom }: Variable): string =>
    sources[valueFrom?.fieldRef?.fieldPath ?? valueFrom?.secretKeyRef?.key ?? ''] ?? '';
  const env = Object.fromEntries(
    [...template.env, ...added].map((one) => [one.name, valueOf(one)]),
  );
  const config = data['peer.yaml']!.replace('/data', engine.pathIn(name, '/data'));
  return engine.run({
    name,
    args: template.args,
    env: { ...env, SAILRING_PUBLIC_ADDRESS: publicAddress },
    files: {
      '/etc/sailring/rules.xml': data['rules.xml']!,
      // The default quiet time would add 32 s of waiting to the drain.
      '/etc/sailring/peer.yaml': `${forBusyMachine(config)}drainQuietMs: 1s\n`,
      '/etc/resolv.conf': `search ${searchDomains.join(' ')}\nnameserver ${engine.network.host}\noptions ndots:5\n`,
    },
  });
}
