import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { Certificates } from '../certificates.ts';
import { acmeLimits } from '../limits.ts';
import type { CaTransport } from '../session.ts';
import { AcmeStore } from '../store.ts';
import { certificatesOf, type AcmeConfig } from '../../../config/sections/acme.ts';
import type { ClusterNode } from '../../../core/cluster-node.ts';
import { livingPeers } from '../../../../cluster/view/index.ts';
import { peerNames } from '../../../../observability/status/peer-names.ts';
import type { Notice } from '../../../../observability/status/notice.ts';
import {
  fileError,
  readAuthorityFile,
  type CertificatePair,
} from '../../../io/certificate-files.ts';
import { sendRequest } from '../../../io/single-request.ts';

type AcmeNode = Pick<ClusterNode, 'config' | 'life' | 'membership' | 'stamper' | 'state' | 'world'>;

/** Connects automatic certificates to the cluster state, the listeners and the network. */
export class PeerAcme {
  readonly certificates: Certificates;
  readonly #node: AcmeNode;
  readonly #store: AcmeStore;
  readonly #stopped = new AbortController();
  readonly #refresh: () => void;
  #timer: NodeJS.Timeout | undefined;

  constructor(node: AcmeNode, settings: AcmeConfig, onCertificate: () => void) {
    const { config, state, membership, world } = node;
    const { clock, counters, log } = world;
    this.#node = node;
    this.#refresh = (): void => {
      if (this.#store.refresh()) onCertificate();
    };
    const entries = state.section('acme/', this.#refresh);
    this.#store = new AcmeStore(
      {
        read: () => entries.read(),
        write: async (name, value) => {
          this.#stopped.signal.throwIfAborted();
          const outcome = await entries.write(name, value);
          if (!outcome.ok)
            throw new Error(`the cluster state rejects the change (${outcome.fault})`);
          return outcome.stored === 'disk';
        },
      },
      node.stamper.sealer,
      (cert) => void createSecureContext({ cert }),
    );
    this.certificates = new Certificates({
      ...{ self: config.name, settings, clock, counters, log, store: this.#store },
      startedMs: clock.now(),
      specs: certificatesOf(config),
      peers: () => {
        const members = membership.members();
        const peerOf = peerNames(members);
        return livingPeers(members).flatMap((it) => (peerOf(it) === it.name ? it.name : []));
      },
      isSpread: () => state.isSpread,
      connect: () => transportTo(settings, this.#stopped.signal),
    });
  }

  start(): void {
    const { config, life, membership } = this.#node;
    this.#store.refresh();
    // A further worker process has no disk on which an attempt would outlast a restart.
    if (config.others?.some(({ name }) => config.name.startsWith(`${name}.`)) === true) return;
    this.#timer = setInterval(() => {
      // A peer with wrong stamp keys would store private keys that the other peers cannot decrypt.
      if (membership.differences.isHarmful) return;
      if (life.hasJoined && !life.isEnding) void this.certificates.step();
    }, acmeLimits.stepMs).unref();
  }

  /** Encrypts the private keys anew at once, because the next reload may remove the former stamp key. */
  stampKeysChanged(): void {
    this.#refresh();
    this.#store.forgetSeals();
    // The next step repeats a write that has failed, and reports it.
    if (this.#timer !== undefined) this.#store.reseal().catch(() => this.#store.forgetSeals());
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#stopped.abort();
  }

  pairFor(names: readonly string[]): CertificatePair | undefined {
    const issued = this.certificates.issuedFor(names);
    if (issued === undefined) return undefined;
    const key = Buffer.from(issued.key.export({ type: 'pkcs8', format: 'pem' }));
    return {
      cert: Buffer.from(issued.chain),
      key,
      certificate: issued.certificate,
      intermediates: [],
    };
  }

  notices(): Notice[] {
    return this.certificates.notices();
  }
}

function transportTo({ ca }: AcmeConfig, signal: AbortSignal): CaTransport {
  const { orderMs, requestMs, responseBytesMax } = acmeLimits;
  const endMs = performance.now() + orderMs;
  return {
    unixMs: Date.now,
    wait: (durationMs) => sleep(durationMs, undefined, { signal }),
    send: async ({ method, url: text, body = '' }) => {
      if (performance.now() > endMs)
        throw new Error(`the CA has not finished within ${orderMs / 1_000} s`);
      const url = URL.parse(text);
      // RFC 8555 section 6.1 demands HTTPS and a User-Agent.
      if (url?.protocol !== 'https:')
        throw new Error(`the CA names ${text}, which is not an https URL`);
      const headers = { 'user-agent': 'Sailring', 'content-type': 'application/jose+json' };
      const trusted = ca === undefined ? undefined : await readAuthorityFile(ca);
      if (trusted?.ok === false) throw fileError(trusted);
      const credentials = createSecureContext({ ca: trusted?.value.content });
      const request = {
        method,
        url,
        body,
        headers,
        credentials,
        timeoutMs: requestMs,
        responseBytesMax,
      };
      const outcome = await sendRequest(request, signal);
      if (!outcome.ok) throw new Error(`the request to ${url.host} failed: ${outcome.fault}`);
      return outcome.value;
    },
  };
}
