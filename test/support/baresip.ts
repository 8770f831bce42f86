import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Softphone, type PhoneSite, type PhoneState } from './softphone.ts';
import { hasTone, toneFile, wavHeaderBytes } from './tone.ts';

export interface BaresipOptions {
  readonly user: string;
  readonly transport: 'udp' | 'tcp' | 'tls';
  readonly isBehindNat?: boolean;
  /** The PEM file of the site's certificate, for TLS. */
  readonly certificate?: string;
  /** The phone's port and its outbound proxy, if it runs on loopback instead of in a namespace. */
  readonly loopback?: { readonly port: number; readonly proxy: string };
  /** The address of a phone that stands in for a carrier's gateway, on port 5060. */
  readonly gateway?: string;
  /** Whether the phone offers and requires SRTP with SDES keys. */
  readonly hasSrtp?: boolean;
  readonly password?: string;
  /** 0 means that the phone does not register. */
  readonly registerSeconds?: number;
}

type ToneSource = Pick<Baresip, 'user' | 'hertz'>;

const ports = { udp: 5060, tcp: 5060, tls: 5061 };
let phoneCount = 0;

/** Returns the settings that depend on where the phone runs. */
function networkOf({ loopback, gateway, isBehindNat, transport }: BaresipOptions, number: number) {
  if (loopback !== undefined) {
    const address = '127.0.0.1';
    const lines = [`dns_server ${address}:${loopback.port}`, 'rtp_ports 2000-9999'];
    return { ...loopback, address, domain: address, lines };
  }
  const domain = 'sip.example.com';
  return {
    address: gateway ?? (isBehindNat === true ? '192.168.7.20' : '203.0.113.2'),
    port: gateway !== undefined ? ports.udp : 5100 + 10 * number,
    domain,
    proxy: `${domain}:${ports[transport]}`,
    lines: [
      'dns_server 203.0.113.2:53',
      `rtp_ports ${30_000 + 100 * number}-${30_099 + 100 * number}`,
      // This module resubscribes without a pause when a server rejects it, so only sites with voicemail load it.
      'module_app mwi.so',
    ],
  };
}

/** A real baresip. It sends a tone of its own and records what it receives. */
export class Baresip extends Softphone {
  readonly hertz: number;
  readonly #folder: string;
  readonly #domain: string;
  protected readonly commands = {
    dial: '/dial',
    answer: '/accept',
    hangUp: '/hangup',
    transfer: '/transfer',
  };
  protected readonly registeredPattern = /200 [^\n]*\[\d+ bindings?\]/;
  protected readonly statePatterns: Readonly<Record<PhoneState, RegExp>> = {
    idle: /session closed|terminated \(duration|^(?:BYE|CANCEL) sip:/gm,
    calling: /call: connecting to/g,
    ringing: /Incoming call/g,
    established: /Call established/g,
  };

  constructor(site: PhoneSite, options: BaresipOptions) {
    const { user, transport, certificate, registerSeconds = 120 } = options;
    const number = ++phoneCount;
    const hertz = 340 + 180 * number;
    const folder = join(site.folder, `baresip-${number}`);
    const { address, port, domain, proxy, lines } = networkOf(options, number);
    const parameters = `;transport=${transport}`;
    const config = `module_path /usr/lib/baresip/modules
      sip_listen ${address}:${port}
      ${certificate === undefined ? '' : `sip_cafile ${certificate}`}
      net_interface ${address}
      audio_source aufile,${folder}/tone.wav
      audio_player aubridge,speaker
      audio_alert aubridge,bell
      ausrc_srate 8000
      auplay_srate 8000
      snd_path ${folder}
      ${['stdio', 'g711', 'aubridge', 'aufile', 'sndfile', 'srtp'].map((name) => `module ${name}.so`).join('\n')}
      module_tmp uuid.so
      module_tmp account.so
      module_app menu.so
      ${lines.join('\n')}\n`;
    const account = [
      `<sip:${user}@${domain}${parameters}>`,
      `auth_pass=${options.password ?? `secret-of-${user}`}`,
      `outbound="sip:${proxy}${parameters}"`,
      `regint=${registerSeconds}`,
      'audio_codecs=pcmu',
      ...(options.hasSrtp === true ? ['mediaenc=srtp-mand'] : []),
    ];
    mkdirSync(folder);
    writeFileSync(join(folder, 'config'), config.replaceAll(/^ +/gm, ''));
    writeFileSync(join(folder, 'accounts'), `${account.join(';')}\n`);
    writeFileSync(join(folder, 'tone.wav'), toneFile(hertz, 180));
    const args = ['-o0', 'baresip', '-f', folder, '-s'];
    const process = site.start(options.isBehindNat === true ? 'home' : 'outside', 'stdbuf', args);
    super(site, process, user, `sip:${user}@${address}:${port}`);
    this.hertz = hertz;
    this.#folder = folder;
    this.#domain = domain + parameters;
  }

  uriOf(target: string): string {
    return `sip:${target}@${this.#domain}`;
  }

  /** Waits until the tones of all these phones arrive in audio that is received from now on. */
  async hears(...others: readonly ToneSource[]): Promise<void> {
    await this.#records('dec.wav', others);
  }

  /**
   * Like `hears`, but also works after a hold, at which baresip 1.0 stops recording the audio that it receives. The phone
   * connects its speaker to its microphone, which it still records, and sends no tone of its own in the meantime.
   */
  async listensTo(other: ToneSource): Promise<void> {
    await this.reaches('established');
    this.type('/auplay aubridge,speaker\n/ausrc aubridge,speaker\n');
    await this.#records('enc.wav', [other]);
    const { length } = this.output();
    this.type(`/ausrc aufile,${this.#folder}/tone.wav\n`);
    // The phone may stay silent if the next step of a test overtakes this command.
    await this.until(`${this.user} sends its tone again`, () =>
      this.output().includes('aufile: loaded', length),
    );
  }

  async #records(suffix: string, others: readonly ToneSource[]): Promise<void> {
    const before = this.#recordings(suffix);
    const hasAll = ([name, bytes]: [string, Buffer]): boolean => {
      const samples = bytes.subarray(Math.max(wavHeaderBytes, before.get(name)?.length ?? 0));
      return others.every(({ hertz }) => hasTone(samples, hertz));
    };
    const what = `${this.user} hears ${others.map(({ user }) => user).join(' and ')}`;
    await this.until(what, () => [...this.#recordings(suffix)].some(hasAll));
  }

  #recordings(suffix: string): Map<string, Buffer> {
    const names = readdirSync(this.#folder).filter((name) => name.endsWith(suffix));
    return new Map(names.map((name) => [name, readFileSync(join(this.#folder, name))]));
  }
}
