import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Baresip } from './baresip.ts';
import { freeSipPorts } from './free-port.ts';
import type { LoopbackSite } from './loopback-site.ts';
import type { PhoneSite } from './softphone.ts';
import { wavHeaderBytes } from './tone.ts';

export interface AudioPhoneOptions {
  readonly hasSrtp?: boolean;
  /** Whether the phone offers G.722 in place of PCMU. Its recordings then have 16 kHz. */
  readonly hasOnlyG722?: boolean;
}

export interface AudioPhone {
  readonly phone: Baresip;
  /** Returns the samples that the phone has received in all its calls. */
  readonly received: () => Buffer;
}

/** baresip's own resampler would damp the higher tones. */
function doubleSampleRate(path: string): void {
  const file = readFileSync(path);
  const samples = new Int16Array(file.buffer, file.byteOffset + wavHeaderBytes);
  const doubled = samples.map((_, at) => samples[at >> 1]!);
  samples.set(doubled);
  file.writeUInt32LE(16_000, 24); // samples per second
  file.writeUInt32LE(32_000, 28); // bytes per second
  writeFileSync(path, file);
}

/** Starts a baresip on loopback that does not register, and sends its requests to `proxy`. */
export async function startAudioPhone(
  site: LoopbackSite,
  user: string,
  proxy: string,
  { hasSrtp = false, hasOnlyG722 = false }: AudioPhoneOptions = {},
): Promise<AudioPhone> {
  let folder = '';
  const replace = (name: string, text: string, by: string): void =>
    writeFileSync(join(folder, name), readFileSync(join(folder, name), 'utf8').replace(text, by));
  const ownSite: PhoneSite = {
    folder: site.folder,
    until: (...args) => site.until(...args),
    start(machine, program, args) {
      folder = args[args.indexOf('-f') + 1]!;
      if (hasOnlyG722) {
        replace('config', 'g711.so', 'g722.so');
        replace('config', 'ausrc_srate 8000', 'ausrc_srate 16000');
        replace('accounts', 'audio_codecs=pcmu', 'audio_codecs=g722/16000/1');
        doubleSampleRate(join(folder, 'tone.wav'));
      }
      return site.start(machine, program, args);
    },
  };
  // baresip also binds the next port, for TLS.
  const [port = 0] = await freeSipPorts(2);
  const loopback = { port, proxy };
  const phone = new Baresip(ownSite, {
    user,
    transport: 'udp',
    registerSeconds: 0,
    loopback,
    hasSrtp,
  });
  await phone.prints(/baresip is ready/);
  const received = (): Buffer => {
    const names = readdirSync(folder).filter((name) => name.endsWith('dec.wav'));
    return Buffer.concat(
      names.map((name) => readFileSync(join(folder, name)).subarray(wavHeaderBytes)),
    );
  };
  return { phone, received };
}
