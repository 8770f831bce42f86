export { HttpListener, type HttpListenerOptions } from './listener.ts';
export type { HttpClient, OpenClient } from './client.ts';
export { openHttp2 } from './http2-connection.ts';
export type { ServeElsewhere, ServeHttp } from '../../../proxy/http-proxy/exchange/ports.ts';
export { randomTraceIds } from './trace-ids.ts';
