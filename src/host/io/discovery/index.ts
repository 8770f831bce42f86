export { createDiscovery, type Discovery } from './discovery.ts';
export { ServerNames } from './server-names.ts';
export { HeartbeatListener } from './heartbeat-listener.ts';
