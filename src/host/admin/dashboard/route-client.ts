import { readOnlyError } from '../access.ts';
import type { ApiBody } from '../openapi/shapes.ts';
import { isForReaders, type AdminRequest, type Route } from '../route.ts';

/** The parsed response of a JSON route. */
export interface RouteResult {
  readonly isOk: boolean;
  readonly body: unknown;
  /** The errors with which the route rejected the request, one line each. */
  readonly errors: readonly string[];
}

interface RouteInput {
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** The path segment after a route path that ends in `/`. */
  readonly rest?: string;
}

/**
 * Calls the JSON routes in-process with the rights of one dashboard request, so that the dashboard and the API have the
 * same validation and audit log.
 */
export class RouteClient {
  readonly #routes: readonly Route[];
  readonly #request: AdminRequest;

  constructor(routes: readonly Route[], request: AdminRequest) {
    this.#routes = routes;
    this.#request = request;
  }

  async call(method: Route['method'], path: string, input: RouteInput = {}): Promise<RouteResult> {
    const route = this.#routes.find((one) => one.method === method && one.path === path);
    if (route === undefined) return { isOk: false, body: {}, errors: [`unknown path ${path}`] };
    if (!this.#request.mayChange && !isForReaders(route))
      return { isOk: false, body: {}, errors: [readOnlyError] };
    const answer = await route.serve({
      ...this.#request,
      query: new Map(Object.entries(input.query ?? {})),
      rest: input.rest ?? '',
      body: () => Promise.resolve(input.body ?? ''),
    });
    const body = JSON.parse(answer.body) as Partial<ApiBody<'Fault'>>;
    const { error, faults = [] } = body;
    const errors = [...(error === undefined ? [] : [error]), ...faults];
    return { isOk: answer.status < 300, body, errors };
  }
}
