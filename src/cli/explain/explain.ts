import { adminLimits } from '../../host/admin/limits.ts';
import type { Explanation, LocatedKey } from '../../observability/diagnostics/explain/index.ts';
import { AdminClient } from '../admin-client.ts';
import { printError, type CliOutput } from '../output.ts';
import type { ExplainOptions, LocateOptions, SourceOptions } from './explain-options.ts';
import { explainedText, locatedText } from './explained-text.ts';

/**
 * Runs `sailring explain MESSAGE`.
 *
 * @param file the file with the request, a URL, a SIP URI, or `-` for standard input
 * @returns the exit code, which is 0 if the request was explained
 */
export async function explainFile(
  file: string,
  options: ExplainOptions,
  out: CliOutput,
): Promise<number> {
  const { lenientText } = await import('../../base/file-text.ts');
  const { readRequestArgument } = await import('./request-argument.ts');
  let text: string;
  try {
    text = lenientText(await readRequestArgument(file, out));
  } catch (error) {
    printError(out, `${file} cannot be read: ${(error as Error).message}`);
    return 1;
  }
  const { from, listener, config } = options;
  if (config === undefined) {
    if (Buffer.byteLength(text) > adminLimits.bodyBytesMax) {
      printError(
        out,
        `${file} is larger than the ${adminLimits.bodyBytesMax} bytes that a running peer accepts; save only the request`,
      );
      return 1;
    }
    const client = clientOf(options, out);
    const stated = new URLSearchParams({ ...(from && { from }), ...(listener && { listener }) });
    const query = stated.size === 0 ? '' : `?${stated.toString()}`;
    const call = { method: 'POST', path: `/explain${query}`, body: text } as const;
    return client.send(call, (body) => explainedText(body as Explanation));
  }
  const { explainWithConfig } = await import('./explain-offline.ts');
  return explainWithConfig(config, { file, text }, options, out);
}

/** Runs `sailring locate KEY` and returns the exit code. */
export async function locateKey(
  key: string,
  options: LocateOptions,
  out: CliOutput,
): Promise<number> {
  const { config, pool } = options;
  if (config === undefined) {
    const path = `/locate?key=${encodeURIComponent(key)}${pool === undefined ? '' : `&pool=${pool}`}`;
    return clientOf(options, out).show(path, (body) => locatedText(body as LocatedKey));
  }
  const { locateWithConfig } = await import('./explain-offline.ts');
  return locateWithConfig(config, key, options, out);
}

function clientOf({ peer, ...options }: SourceOptions, out: CliOutput): AdminClient {
  return new AdminClient({ ...options, admin: peer ?? options.admin }, out);
}
