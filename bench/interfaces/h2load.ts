/** The loads of the HTTP proxies. h2load sends a fixed number of requests, so none is cut off and the bytes can be checked. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { grpcMessage } from '../instructions/messages.ts';
import { users } from '../keys.ts';
import { loadCore, startProgram } from '../processes.ts';
import { startAccounting } from '../rounds.ts';
import { responseTimeoutMs, type Load } from './load.ts';
import { temporaryFolder, type Site } from './site.ts';

const requestsMin = 128;
/** The rate of each run determines the number of requests in the next. The first run assumes this rate. */
const firstRate = 1_000;
/** The body of the origin behind the HTTP/1.1 proxies. */
const originBytes = 'hello from origin 1\n'.length;
const http2Flags = ['-c', '4', '-m', '16'];

/** Counts the requests that got no 2xx response, or else the responses that the missing or excess body bytes amount to. */
export function failuresIn(output: string, requests: number, responseBytes: number): number {
  const succeeded = Number(/status codes: (\d+) 2xx/.exec(output)?.[1]);
  const bytes = Number(/\((\d+)\) data/.exec(output)?.[1]);
  if (Number.isNaN(succeeded + bytes)) throw new Error(`h2load printed no result:\n${output}`);
  if (succeeded < requests) return requests - succeeded;
  return Math.min(requests, Math.ceil(Math.abs(bytes / responseBytes - requests)));
}

interface Requests {
  readonly path: string;
  readonly url: (site: Site) => string;
  readonly flags: readonly string[];
  readonly body?: Buffer;
  readonly responseBytes: number;
}

function h2load({ path, url, flags, body, responseBytes }: Requests): Load {
  const states = new Map<Site, { readonly inputs: readonly string[]; rate: number }>();
  function writeInputs(site: Site): readonly string[] {
    const folder = temporaryFolder();
    const [urls, data] = [join(folder, 'urls'), join(folder, 'body')];
    writeFileSync(urls, users().replaceAll(/^(?=.)/gm, `${url(site)}?user=`));
    if (body === undefined) return ['-i', urls];
    writeFileSync(data, body);
    return ['-i', urls, '-d', data];
  }
  return {
    path,
    needs: ['h2load'],
    play: async (site, { durationMs }) => {
      const state = states.get(site) ?? { inputs: writeInputs(site), rate: firstRate };
      states.set(site, state);
      const requests = Math.max(requestsMin, Math.round((state.rate * durationMs) / 1_000));
      const limits = ['-n', String(requests), '-N', `${responseTimeoutMs}ms`];
      const used = startAccounting(site.pids);
      const program = startProgram('h2load', [...flags, ...limits, ...state.inputs], loadCore);
      await program.ended;
      const { subjectSeconds, foreignCores } = used();
      const failed = failuresIn(program.output(), requests, responseBytes);
      state.rate = Number(/([\d.]+) req\/s/.exec(program.output())?.[1]);
      return {
        done: requests - failed,
        rate: state.rate,
        cpuUs: (1e6 * subjectSeconds) / (requests - failed),
        failed,
        foreignCores,
      };
    },
  };
}

export const http1Requests: Load = h2load({
  path: 'http1',
  url: ({ ports }) => `http://127.0.0.1:${ports.subject}/call`,
  flags: ['--h1', '-c', '48'],
  responseBytes: originBytes,
});

export function http2Requests(responseBytes: number = originBytes): Load {
  const url = ({ tlsPort }: Site): string => `https://127.0.0.1:${tlsPort}/${responseBytes}`;
  return h2load({ path: 'http2', url, flags: http2Flags, responseBytes });
}

export function grpcCalls(messageBytes: number): Load {
  const body = grpcMessage(messageBytes);
  return h2load({
    path: 'grpc',
    url: ({ tlsPort }) => `https://127.0.0.1:${tlsPort}/bench.Echo/Echo`,
    flags: [...http2Flags, '-H', 'content-type: application/grpc', '-H', 'te: trailers'],
    body,
    responseBytes: body.length,
  });
}
