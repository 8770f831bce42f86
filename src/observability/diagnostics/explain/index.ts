export { explain, type KnownPeer } from './explain.ts';
export type * from './explanation.ts';
export { locateText } from './key-location.ts';
export { hasRequestLine, savedRequest, savedRequestAt } from './saved-request.ts';
export { fateOf, poolText, quoted } from './summary.ts';
export { plainRequest } from './plain-request.ts';
export { forwardedLocation } from './session-forwarding.ts';
