import { titleOf } from '../../explain/request-file.ts';
import type { InitialRequest } from './initial-requests.ts';
import type { Place } from './recorded.ts';
import { shortened } from './shortened.ts';

/** A request that the report shows, by its method and target. */
export interface Example extends Place {
  readonly request: string;
}

export function exampleOf(request: InitialRequest): Example {
  return { ...request.place, request: shortened(titleOf(request)) };
}
