/** Runs Asterisk by chroot in the tree that `.ci/install-asterisk` creates, which needs root. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until, type SipPorts } from '../ports.ts';
import { startProgram, type Started } from '../processes.ts';
import { temporaryFolder } from './site.ts';

const root = process.env['ASTERISK_ROOT'] ?? '';
const program = '/usr/sbin/asterisk';

/** Only what a bridged call and a prompt need is loaded, so Asterisk writes no call records. */
const modules =
  `app_dial app_playback bridge_native_rtp bridge_simple chan_pjsip codec_ulaw format_wav pbx_config res_pjproject res_pjsip
  res_pjsip_endpoint_identifier_user res_pjsip_pubsub res_pjsip_sdp_rtp res_pjsip_session res_rtp_asterisk
  res_sorcery_astdb res_sorcery_config res_sorcery_memory res_timing_timerfd`.split(/\s+/);

export const hasAsterisk = (): boolean => root !== '' && existsSync(join(root, program));

export const asteriskVersion = (): string =>
  execFileSync('chroot', [root, program, '-V'], { encoding: 'utf8' });

/**
 * Starts an Asterisk that bridges each call for `bridge` to the second callee, and plays the WAV file `sound` to each call for
 * `file`. Its files appear as `/tmp` in the tree.
 */
export async function startAsterisk(
  { subject, callees }: SipPorts,
  sound?: Buffer,
): Promise<Started> {
  const folders = ['etc', 'varlib', 'db', 'spool', 'run', 'log', 'cache'];
  const pjsip = readFileSync(join(import.meta.dirname, '..', 'peers', 'pjsip.conf'), 'utf8');
  const files = {
    'asterisk.conf': ['[directories]', ...folders.map((name) => `ast${name}dir = /tmp`)],
    'modules.conf': ['[modules]', ...modules.map((name) => `load = ${name}.so`)],
    'pjsip.conf': [pjsip.replaceAll('SIP_PORT', String(subject))],
    'extensions.conf': [
      '[calls]',
      `exten = bridge,1,Dial(PJSIP/caller/sip:service@127.0.0.1:${callees[1]})`,
      'exten = file,1,Playback(/tmp/sound)',
    ],
    'rtp.conf': ['[general]', 'rtpstart = 10000', 'rtpend = 20000'],
  };
  const folder = temporaryFolder();
  for (const [name, lines] of Object.entries(files))
    writeFileSync(join(folder, name), `${lines.join('\n')}\n`);
  if (sound !== undefined) writeFileSync(join(folder, 'sound.wav'), sound);
  // The mounts belong to a namespace that ends with the program.
  const script = `mount --bind "$2" "$1/tmp"; mount --rbind /dev "$1/dev"; ulimit -n "$(ulimit -Hn)"
    exec chroot "$1" ${program} -C /tmp/asterisk.conf -f -n`;
  const asterisk = startProgram(
    'unshare',
    ['--mount', 'sh', '-ec', script, 'sh', root, folder],
    undefined,
  );
  await until('Asterisk', asterisk, () => asterisk.output().includes('Asterisk Ready'));
  return asterisk;
}
