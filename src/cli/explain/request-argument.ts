import { existsSync } from 'node:fs';
import { readBoundedFile } from '../../host/config/bounded-file.ts';
import { plainRequest } from '../../observability/diagnostics/explain/plain-request.ts';
import { cliLimits } from '../limits.ts';
import type { CliOutput } from '../output.ts';

/** Reads the request that a command's argument gives: a file, `-` for standard input, a URL or a SIP URI. */
export async function readRequestArgument(argument: string, out: CliOutput): Promise<Buffer> {
  if (argument === '-') return out.readStdin();
  // A path without a query is more likely a mistyped file name than a URL.
  const isFile =
    /^\/[^?]*$/u.test(argument) || plainRequest(argument) === undefined || existsSync(argument);
  return isFile ? readBoundedFile(argument, cliLimits.savedRequestBytesMax) : Buffer.from(argument);
}
