export { SipListeners, type SipListenersOptions } from './sip-listeners.ts';
export type { WebSocketProxies } from './transport-context.ts';
