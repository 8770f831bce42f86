import type { HttpPipeline } from '../../src/proxy/http-proxy/pipeline.ts';
import { httpResponse, routed } from './http-journeys.ts';

/** A response that has not reached its browser yet. */
export interface PendingResponse {
  /** The instance that each tier has chosen, joined with slashes. */
  readonly path: string;
  /** The values of the Set-Cookie headers. */
  readonly lines: readonly string[];
}

/** The cookies of a browser for one host. */
export class CookieJar {
  readonly cookies = new Map<string, string>();

  /** Sends a request through tiers of clusters to a server that sets the given cookies. */
  send(tiers: readonly HttpPipeline[], set: readonly string[] = [], headers = ''): PendingResponse {
    const pairs = [...this.cookies].map((pair) => pair.join('=')).join('; ');
    const line = pairs === '' ? '' : `Cookie: ${pairs}\r\n`;
    const routes = tiers.map((pipeline) => routed(pipeline, '/', headers + line));
    const lines = routes.reduceRight<readonly string[]>((inner, route, at) => {
      const own = tiers[at]!.responseCookies(route, route.candidates[0]!, httpResponse(...inner));
      return [...inner, ...own.all('set-cookie')];
    }, set);
    return { path: routes.map(({ candidates }) => candidates[0]).join('/'), lines };
  }

  /** Stores the cookies of a response, and returns its path. */
  receive({ path, lines }: PendingResponse): string {
    for (const line of lines) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(line)!;
      if (value === '') this.cookies.delete(name);
      else this.cookies.set(name, value);
    }
    return path;
  }

  visit(tiers: readonly HttpPipeline[], ...set: string[]): string {
    return this.receive(this.send(tiers, set));
  }

  /** Returns the different paths of four requests in turn. */
  pathsAt(tiers: readonly HttpPipeline[]): string[] {
    return [...new Set([1, 2, 3, 4].map(() => this.visit(tiers)))];
  }
}
