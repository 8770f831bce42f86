/* A routing script that awaits nothing. WITH_SCRIPT in kamailio-stateful.cfg and haproxy-script.cfg have the same logic. */

export function sip({ method, clientHost, caller, callee }) {
  if (method !== 'INVITE') return { status: 405 };
  if (!clientHost.startsWith('127.')) return { status: 403 };
  return {
    uri: `sip:${callee}@bench.invalid`,
    headers: { 'X-Caller': caller, 'X-Callee': callee },
  };
}

export function http({ clientHost, path, host }) {
  if (!clientHost.startsWith('127.') || path.startsWith('/admin')) return { status: 403 };
  return { headers: { 'X-Site': host, 'X-Path': path } };
}
