import type { Route } from '../route.ts';
import type { ShapeName } from './shapes.ts';

/** The name of a JSON schema in `shapes.ts`, or a media type with a description. */
type Content = ShapeName | readonly [type: string, about: string];

export interface Operation {
  readonly id: string;
  readonly summary: string;
  /** The query parameters with their descriptions. A name that ends in `!` is required. */
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Content;
  /** The responses by status code, without the 401, 403 and 413 that all routes share. */
  readonly answers: Readonly<Record<number, Content>>;
  /**
   * `isOpen` marks a route that needs no token, and `isReading` a read-only route that is not a GET; see {@link Route}.
   */
  readonly isOpen?: true;
  readonly isReading?: true;
}

const page: Content = ['text/html', 'the dashboard'];
const create = { create: 'set to 1 to allow an instance that has not joined yet' };
/** A change to the cluster state fails with 503 while the peer is joining, and with 507 if the state is full. */
const rejections = { 503: 'Fault', 507: 'Fault' } as const;

const callFilters = {
  instance: 'only the calls of this instance',
  trunk: 'only the calls on this trunk',
  key: 'only the calls with this routing key, in any pool',
  'call-id': 'only the call with this Call-ID',
};
const callAnswers = { 200: 'Calls', 400: 'Fault', 404: 'Fault', 409: 'Fault' } as const;
const sessionFaults = { 400: 'Fault', 409: 'Fault', 503: 'Fault' } as const;
const sessionAnswers = { 200: 'Session', 404: 'Fault', 422: 'Fault', ...sessionFaults } as const;

/** All routes of the admin server. A path that ends in `/` is followed by a name. */
export const operations: Readonly<Record<`${Route['method']} /${string}`, Operation>> = {
  'GET /livez': {
    id: 'getLife',
    summary: 'Liveness probe',
    answers: { 200: 'Life' },
    isOpen: true,
  },
  'GET /readyz': {
    id: 'getReadiness',
    summary: 'Readiness probe, with the reasons if the peer is not ready',
    query: { for: 'floating, to check whether this host may hold the floating addresses' },
    answers: { 200: 'Readiness', 503: 'Readiness' },
    isOpen: true,
  },
  'GET /status': {
    id: 'getStatus',
    summary: 'Get the status of the peer and its view of the cluster',
    answers: { 200: 'Status' },
  },
  'GET /overview': {
    id: 'getOverview',
    summary: 'Get the health and traffic of the whole cluster',
    query: { history: 'set to 1 to add the last 15 minutes and the recent events' },
    answers: { 200: 'Overview', 400: 'Fault' },
  },
  'GET /metrics': {
    id: 'getMetrics',
    summary: 'Get Prometheus metrics',
    answers: { 200: ['text/plain', 'the Prometheus text format'] },
  },
  'POST /drain': {
    id: 'drain',
    summary: 'Drain the peer: leave the ring and keep serving existing sessions',
    answers: { 202: 'State' },
  },
  'POST /undrain': {
    id: 'undrain',
    summary: 'Accept new sessions again, unless the peer is shutting down',
    answers: { 202: 'State' },
  },
  'POST /handover': {
    id: 'handover',
    summary: 'Leave the SIP server to the other peers, before a restart of this peer',
    answers: { 202: 'State', 409: 'Fault' },
  },
  'GET /gossip/keys': {
    id: 'getGossipKeys',
    summary: 'List the ids of the gossip keys of each member',
    answers: { 200: 'GossipKeys', 409: 'Fault' },
  },
  'POST /gossip/keys': {
    id: 'changeGossipKeys',
    summary: 'Install, use or remove a gossip key on all members',
    body: 'GossipKeyChange',
    answers: { 200: 'GossipKeyChanged', 400: 'Fault', 409: 'Fault' },
  },
  'GET /rules': {
    id: 'getRules',
    summary: 'Get the routing rules of the peer',
    answers: { 200: 'Rules' },
  },
  'PUT /rules': {
    id: 'setRules',
    summary: 'Validate routing rules and apply them to all peers',
    query: { file: 'file name to use in error messages' },
    body: ['application/xml', 'a rule file in UTF-8'],
    answers: { 200: 'RulesChanged', 422: 'Fault', ...rejections },
  },
  'DELETE /rules': {
    id: 'clearRules',
    summary: 'Remove the cluster-wide rules, so that each peer uses its own rule file',
    answers: { 200: 'RulesChanged', ...rejections },
  },
  'POST /rules/rollback': {
    id: 'rollBackRules',
    summary: 'Return all peers to the rules that were in force before the latest change',
    answers: { 200: 'RulesChanged', 409: 'Fault', 422: 'Fault', ...rejections },
  },
  'POST /rules/try': {
    id: 'tryRules',
    summary:
      'Check a draft of the routing rules and route sample requests with it, without applying it',
    body: 'RulesDraft',
    answers: { 200: 'RulesTrial', 400: 'Fault', 422: 'Fault', 429: 'Fault' },
    isReading: true,
  },
  'GET /instances': {
    id: 'getInstances',
    summary: 'List instances with their runtime overrides',
    answers: { 200: 'Instances' },
  },
  'PUT /instances/': {
    id: 'setInstance',
    summary: 'Set the runtime override of an instance, or register a remote server',
    query: create,
    body: 'InstanceChange',
    answers: { 200: 'InstanceChanged', 400: 'Fault', 404: 'Fault', 409: 'Fault', ...rejections },
  },
  'DELETE /instances/': {
    id: 'forgetInstance',
    summary: 'Remove the runtime override and the registration of an instance',
    answers: { 200: 'InstanceChanged', 404: 'Fault', ...rejections },
  },
  'GET /policy': {
    id: 'getPolicy',
    summary: 'Get the cluster-wide override of the load-balancing algorithm',
    answers: { 200: 'PolicyAnswer' },
  },
  'PUT /policy': {
    id: 'setPolicy',
    summary: 'Override the load-balancing algorithm on all peers',
    body: 'Policy',
    answers: { 200: 'PolicyChanged', 400: 'Fault', ...rejections },
  },
  'DELETE /policy': {
    id: 'clearPolicy',
    summary: 'Remove the override, so that each peer uses its configured algorithm',
    answers: { 200: 'PolicyChanged', ...rejections },
  },
  'GET /pins': {
    id: 'getPins',
    summary: 'List pinned routing keys',
    answers: { 200: 'Pins' },
  },
  'PUT /pins': {
    id: 'setPin',
    summary: 'Pin a routing key to an instance',
    query: create,
    body: 'Pin',
    answers: { 200: 'PinChanged', 400: 'Fault', 404: 'Fault', 409: 'Fault', ...rejections },
  },
  'DELETE /pins': {
    id: 'removePin',
    summary: 'Unpin a routing key',
    query: {
      'key!': 'the pinned routing key',
      pool: 'the pool, if the routing key is pinned in several',
    },
    answers: { 200: 'PinChanged', 400: 'Fault', 404: 'Fault', 409: 'Fault', ...rejections },
  },
  'GET /calls': {
    id: 'getCalls',
    summary: 'List the oldest calls that the cluster counts',
    query: callFilters,
    answers: callAnswers,
  },
  'POST /calls/check': {
    id: 'checkCalls',
    summary: 'Begin to ask the servers whether they still have these calls',
    query: callFilters,
    answers: callAnswers,
  },
  'DELETE /calls': {
    id: 'forgetCalls',
    summary: 'Stop counting calls without ending them; a filter is required',
    query: callFilters,
    answers: callAnswers,
  },
  'POST /sessions/list': {
    id: 'listSessions',
    summary: "Get one page of a module's sessions",
    body: 'SessionQuery',
    answers: { 200: 'Sessions', ...sessionFaults },
  },
  'POST /sessions/get': {
    id: 'getSession',
    summary: 'Get the values and alarms of a session',
    body: 'SessionAddress',
    answers: sessionAnswers,
  },
  'POST /sessions/set': {
    id: 'setSessionValue',
    summary: 'Set one value of a session',
    body: 'SessionValue',
    answers: sessionAnswers,
  },
  'POST /sessions/delete': {
    id: 'deleteSessionData',
    summary: 'Delete a value, an alarm, or all values and alarms of a session',
    body: 'SessionDeletion',
    answers: sessionAnswers,
  },
  'POST /sessions/import': {
    id: 'importSessions',
    summary: 'Store a batch of sessions',
    body: 'SessionImport',
    answers: { 200: 'SessionsImported', 422: 'Fault', ...sessionFaults },
  },
  'POST /sessions/move': {
    id: 'moveSessions',
    summary: 'Move a batch of stored sessions to another pool',
    body: 'SessionMove',
    answers: { 200: 'SessionsMoved', ...sessionFaults },
  },
  'GET /bans': {
    id: 'getBans',
    summary: 'List the bans and the sources that guess passwords',
    answers: { 200: 'Bans' },
  },
  'PUT /bans': {
    id: 'addBan',
    summary: 'Ban an address or a network on all peers',
    body: 'NewBan',
    answers: { 200: 'Ban', 400: 'Fault', 409: 'Fault', 507: 'Fault' },
  },
  'DELETE /bans': {
    id: 'removeBan',
    summary: 'Remove the bans of an address or a network',
    query: { 'address!': 'the IP address or network' },
    answers: { 200: 'BansRemoved', 400: 'Fault', 404: 'Fault' },
  },
  'GET /engines/': {
    id: 'getEngine',
    summary: 'Get the state of a media engine, and query it for its calls',
    answers: { 200: 'Engine', 404: 'Fault' },
  },
  'PUT /engines/': {
    id: 'changeEngine',
    summary: 'Drain or enable a media engine on all peers',
    body: 'EngineChange',
    answers: { 200: 'EngineStatus', 400: 'Fault', 404: 'Fault', 409: 'Fault' },
  },
  'GET /state': {
    id: 'getClusterState',
    summary: 'List the entries of the cluster state with their versions',
    answers: { 200: 'ClusterState' },
  },
  'POST /explain': {
    id: 'explain',
    summary: 'Explain where a SIP or HTTP request would be routed',
    query: {
      from: 'host:port of the client',
      listener: 'name of the listener at which it arrives',
    },
    body: ['text/plain', 'the request, or a capture or log that contains it'],
    answers: { 200: 'Explanation', 400: 'Fault', 422: 'Fault' },
    isReading: true,
  },
  'GET /locate': {
    id: 'locate',
    summary: 'Find the instance that serves a routing key',
    query: { 'key!': 'the routing key', pool: 'the pool in which to look it up; default: default' },
    answers: { 200: 'LocatedKey', 400: 'Fault' },
  },
  'GET /trace': {
    id: 'trace',
    summary: 'Show where all peers routed recent requests, and why',
    query: {
      text: 'Call-ID, user, address, URL, path or routing key',
      'call-id': 'Call-ID of one call',
      caller: 'suffix of the user in From',
      callee: 'suffix of the user in To',
      from: 'host or host:port of the sender',
      path: 'prefix of the HTTP path, or a URL',
      key: 'a routing key or its digest',
      pool: 'the pool of the routing key; default: all pools',
      status: 'final statuses with commas between them, each such as 403, 5xx or failed',
      trunk: 'the trunk from which a request came, or to which it went',
      since: 'earliest arrival: an age such as 1h, or a time such as 2026-03-02T09:00Z',
      until: 'latest arrival, written like since',
      last: 'only entries updated within this many milliseconds',
    },
    answers: { 200: 'Traced', 400: 'Fault' },
  },
  'GET /config': {
    id: 'getConfig',
    summary: 'Get the effective configuration, without secrets',
    answers: { 200: 'Config' },
  },
  'POST /reload': {
    id: 'reload',
    summary: 'Reload the configuration file; an invalid file changes nothing',
    query: { force: '"true" removes a stamp key even if calls or sessions may need it' },
    answers: { 200: 'Reloaded', 422: 'Fault' },
  },
  'GET /log': {
    id: 'getLogLevel',
    summary: 'Get the log level',
    answers: { 200: 'LogLevel' },
  },
  'PUT /log': {
    id: 'setLogLevel',
    summary: 'Set the log level until the next reload or restart',
    body: 'LogLevel',
    answers: { 200: 'LogLevel', 400: 'Fault' },
  },
  'GET /openapi.json': {
    id: 'getDescription',
    summary: 'Get this OpenAPI document',
    answers: { 200: 'Description' },
  },
  'GET /': {
    id: 'showDashboard',
    summary: 'Show the dashboard',
    query: {
      tab: '"trace" or "rules"; the default is the overview',
      instance: 'the instance whose runtime overrides to show',
      went: 'a Call-ID, user, address, path or routing key to trace',
      key: 'a routing key to locate',
      pool: 'the pool of that routing key',
      part: '"live" and "in-force" return only the part of a tab that refreshes itself',
      applied: 'the revision of the rules whose spread the Rules tab reports',
      shown: 'the tag of the part "in-force" that the browser has; an unchanged part is empty',
    },
    answers: { 200: page },
  },
  'POST /': {
    id: 'useDashboard',
    summary: 'Submit a dashboard form; changes are rejected with the read-only token',
    isReading: true,
    body: ['application/x-www-form-urlencoded', 'the fields of one form'],
    answers: { 200: page, 303: page },
  },
};
