/** What keeps replicated sessions at an instance: an embedded module, or a sidecar server with `proxyKeep`. */
export type SessionKeeper = 'module' | 'server';
