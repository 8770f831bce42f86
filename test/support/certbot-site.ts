import { execFile, spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { connect, type TLSSocket } from 'node:tls';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import { makeCertificate } from './certificate.ts';
import { stopAfter } from './cluster.ts';
import { DnsServer } from './dns-server.ts';
import { freeSipPorts } from './free-port.ts';
import { ManualPage } from './manual-page.ts';
import { findTool } from './tools.ts';
import { asked } from './waiting.ts';

export const guide: ManualPage = new ManualPage('../examples/certbot/README.md');
export const hosts = ['127.0.0.11', '127.0.0.12'] as const;

const domain = 'www.example.test';
const hook = '/usr/local/sbin/sailring-deploy-certificate';

type Ports = Readonly<Record<'http' | 'https' | 'certbot' | 'pebble', number>>;

interface GuideConfig {
  readonly http: { readonly listeners: readonly object[] };
  readonly instances: { readonly list: readonly object[] };
  readonly pools: object;
}

/**
 * The hosts of the certbot guide on loopback, with pebble as the CA. Each host has a folder in place of /etc/sailring,
 * in which a substitute for ssh runs its command.
 */
export class CertbotSite {
  /** The log lines of all peers. */
  log = '';
  readonly #folder: string;
  readonly #ports: Ports;
  readonly #dns: DnsServer;

  private constructor(folder: string, ports: Ports, dns: DnsServer) {
    this.#folder = folder;
    this.#ports = ports;
    this.#dns = dns;
  }

  static async start(t: TestContext): Promise<CertbotSite> {
    const folder = await mkdtemp(join(tmpdir(), 'sailring-certbot-'));
    t.after(() => rm(folder, { recursive: true, force: true }));
    const dns = await DnsServer.start(t);
    const [http = 0, https = 0, certbot = 0, pebble = 0] = await freeSipPorts(4);
    const site = new CertbotSite(folder, { http, https, certbot, pebble }, dns);
    await site.#writeScripts();
    await site.#startPebble(t);
    return site;
  }

  path(...names: string[]): string {
    return join(this.#folder, ...names);
  }

  /** Selects the host at which the next challenge arrives. */
  resolveTo(host: string): void {
    this.#dns.addresses(domain, 'A', [host]);
  }

  /** Runs commands of the guide. */
  async run(commands: string): Promise<void> {
    const PATH = `${this.#folder}:/usr/bin:/bin`;
    const env = { PATH, HOME: this.#folder, REQUESTS_CA_BUNDLE: this.path('pebble.pem') };
    await promisify(execFile)('sh', ['-ec', this.#localised(commands)], { env });
  }

  /** Writes the guide's rules for a host, and returns the guide's configuration. */
  async configure(address: string): Promise<GuideConfig> {
    await writeFile(this.path(address, 'rules.xml'), guide.file('/etc/sailring/rules.xml'));
    const text = this.#localised(guide.file('/etc/sailring/peer.yaml'));
    const config = parse(
      text.replace(/\w+\.(?:pem|xml)/gu, this.path(address, '$&')),
    ) as GuideConfig;
    const listeners = config.http.listeners.map((listener) => ({ ...listener, address }));
    return { ...config, http: { listeners } };
  }

  async connect(host: string): Promise<TLSSocket> {
    const socket = connect({ host, port: this.#ports.https, rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    return socket;
  }

  /** Waits until all peers present certbot's newest certificate, and returns it. */
  async servedCertificate(): Promise<X509Certificate> {
    const newest = new X509Certificate(
      await readFile(this.path('config/live', domain, 'cert.pem')),
    );
    for (const host of hosts) {
      await asked(async () => {
        const socket = await this.connect(host);
        const { fingerprint256 } = socket.getPeerCertificate();
        socket.end().resume();
        return fingerprint256 === newest.fingerprint256;
      });
    }
    return newest;
  }

  #localised(text: string): string {
    return text
      .replace(/\b80\b/gu, String(this.#ports.http))
      .replace(/\b443\b/gu, String(this.#ports.https))
      .replace(/\b8402\b/gu, String(this.#ports.certbot))
      .replaceAll('192.0.2.', '127.0.0.')
      .replaceAll('example.com', 'example.test')
      .replaceAll('chgrp sailring', `chgrp ${userInfo().gid}`)
      .replaceAll('/etc/sailring', '.')
      .replaceAll('/etc/letsencrypt', this.path('config'))
      .replaceAll('/usr/local/sbin', this.#folder);
  }

  async #writeScripts(): Promise<void> {
    const folders = ['config', 'work', 'logs'].map((name) => `--${name}-dir ${this.path(name)}`);
    const server = `https://127.0.0.1:${this.#ports.pebble}/dir`;
    const scripts = {
      certbot: `exec ${findTool('certbot')!} "$@" --server ${server} ${folders.join(' ')} --no-eff-email --no-random-sleep-on-renew`,
      ssh: `while [ "$1" = -o ]; do shift 2; done
        cd "${this.#folder}/\${1#root@}" && head -c "\${SSH_BYTES_MAX:-1M}" | sh -c "$2"`,
    };
    for (const [name, text] of Object.entries(scripts))
      await writeFile(this.path(name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    await writeFile(this.#localised(hook), this.#localised(guide.file(hook)));
    for (const host of hosts) await mkdir(this.path(host));
  }

  async #startPebble(t: TestContext): Promise<void> {
    const { certificate, key: privateKey } = await makeCertificate(this.#folder, 'pebble');
    const { pebble: port, http: httpPort } = this.#ports;
    const pebble = { listenAddress: `127.0.0.1:${port}`, certificate, privateKey, httpPort };
    const file = this.path('pebble.json');
    await writeFile(file, JSON.stringify({ pebble }));
    const child = spawn(findTool('pebble')!, ['-config', file, '-dnsserver', this.#dns.address], {
      // A reused authorization would let the renewal skip its challenge.
      env: { PEBBLE_VA_NOSLEEP: '1', PEBBLE_WFE_NONCEREJECT: '0', PEBBLE_AUTHZREUSE: '0' },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    stopAfter(t, child);
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
    await asked(() => output.includes('Listening on'));
  }
}
