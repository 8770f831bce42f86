import { X509Certificate, createPrivateKey } from 'node:crypto';
import { dirname, extname, join } from 'node:path';
import { decodeFile } from '../../base/file-text.ts';
import { readBoundedFileSync } from '../../host/config/bounded-file.ts';
import { configLimits } from '../../host/config/limits.ts';
import { type NewFile, readText } from './files.ts';
import type { InitOptions } from './request.ts';
import { scriptName } from './script-file.ts';
import { authorityFolder } from './set-up.ts';

/** The contents of the files that the operator passes. The `authority` folder keeps a copy of each for later runs. */
export type Inputs = Readonly<Partial<Record<InputName, string | undefined>>>;

const sources = {
  rules: { option: '--rules', copy: 'rules.xml' },
  tlsCertificate: { option: '--tls-certificate', copy: 'cert.pem' },
  tlsKey: { option: '--tls-key', copy: 'key.pem' },
  settings: { option: '--settings', copy: 'settings.yaml' },
  script: { option: 'rules.script', copy: 'script.txt' },
} as const;

type InputName = keyof typeof sources;
const names = Object.keys(sources) as InputName[];

export function copyPath(output: string, name: InputName): string {
  return join(output, authorityFolder, sources[name].copy);
}

/** Reads the copies that earlier runs saved. */
export function savedInputs(output: string): Inputs {
  return Object.fromEntries(names.map((name) => [name, readText(copyPath(output, name))]));
}

/** Returns the saved inputs, each replaced by the file that its option names. Throws if a file is unusable. */
export function readInputs(saved: Inputs, options: InitOptions): Inputs {
  if (options.rules !== undefined && extname(options.rules).toLowerCase() !== '.xml')
    throw new Error(
      `--rules ${options.rules} is not an .xml file; name a plug-in as rules.file, or a script as rules.script, in the file of --settings`,
    );
  const ofOptions = names.filter((name) => name !== 'script');
  const inputs: Inputs = Object.fromEntries(
    ofOptions.map((name) => [name, readOption(name, options[name]) ?? saved[name]]),
  );
  checkCertificate(inputs);
  return { ...inputs, script: readScript(inputs.settings, options.settings) ?? saved.script };
}

/** The routing script has no option. The settings name it, relative to their own folder. */
function readScript(settings: string | undefined, file: string | undefined): string | undefined {
  const name = scriptName(settings);
  if (name === undefined || file === undefined) return undefined;
  return readOption('script', join(dirname(file), name));
}

/** Rejects inputs that would change the configuration files, which are regenerated only with `--overwrite`. */
export function rejectNewInputs(saved: Inputs, inputs: Inputs): void {
  const changed = names.find(
    (name) => inputs[name] !== saved[name] && (saved[name] === undefined || name === 'settings'),
  );
  if (changed !== undefined)
    throw new Error(
      `${sources[changed].option} changes the configuration of the existing cluster; add --overwrite to regenerate all its configuration files`,
    );
}

export function inputCopies(output: string, inputs: Inputs): NewFile[] {
  return names.flatMap((name) => {
    const content = inputs[name];
    return content === undefined ? [] : [{ path: copyPath(output, name), content, isSecret: true }];
  });
}

function readOption(name: InputName, file: string | undefined): string | undefined {
  if (file === undefined) return undefined;
  try {
    const decoded = decodeFile(readBoundedFileSync(file, configLimits.fileBytesMax));
    if (decoded.ok) return decoded.text;
    const { line, message, remedy } = decoded.problem;
    throw new Error(`line ${line}: ${message}; ${remedy}`);
  } catch (error) {
    throw new Error(
      `cannot read ${sources[name].option} ${file} as UTF-8 text: ${(error as Error).message}`,
      { cause: error },
    );
  }
}

function checkCertificate({ tlsCertificate, tlsKey }: Inputs): void {
  if (tlsCertificate === undefined && tlsKey === undefined) return;
  if (tlsCertificate === undefined || tlsKey === undefined)
    throw new Error('pass --tls-certificate and --tls-key together');
  if (!isPair(tlsCertificate, tlsKey))
    throw new Error(
      '--tls-key is not the private key of --tls-certificate; pass a PEM certificate chain and its unencrypted PEM key',
    );
}

function isPair(certificate: string, key: string): boolean {
  try {
    return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}
