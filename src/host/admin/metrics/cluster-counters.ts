import type { CounterTexts } from './counter-texts.ts';

const packets = 'ping indirect-ping ack nack news user error';
const answers = 'done failed';
const storedFiles = 'written write-failed timeout checksum format too-large half-written';

/** The counters of gossip, links and cluster state. */
export const clusterCounters: CounterTexts = {
  census: `Call count updates from other peers that were dropped.
    full`,
  claims: `Affinity leases that were announced to other peers (told) or dropped.
    told full keys-full registrations-full malformed`,
  cluster_state: `Changes to the cluster state that were made locally (changed), merged from other peers or rejected.
    changed merged not-caught-up entries-full bytes-full clock-full too-large malformed other-format
    too-many-entries`,
  shared_tables: `Events of the tables that peers share: differences that a comparison found and repaired, frames that a link did not accept, copies that a neighbour did not complete in time, and evictions.
    repair unsent copy-timeout history-full session-ids-full flows-full absences-full ramp-ups-full traffic-history-full tombstones-full`,
  descriptor_limit: `Connections that were rejected or not opened because the file descriptor limit was reached.
    client outgoing`,
  discovery_dns_polls: `DNS polls for peer discovery, by result.
    done alone failed`,
  discovery_drops: `Discovered peer addresses that were ignored.
    full malformed`,
  discovery_etcd_polls: `Polls of etcd for peer discovery, by result.
    done alone failed`,
  discovery_etcd_registrations: `Registrations of this peer in etcd, by result.
    done failed lost withdrawn`,
  discovery_faults: `Internal errors in peer discovery. Each one is logged.
    defect`,
  gossip_accusations: `Gossip messages that declared this peer suspect or dead. The reason is the name of the accusing member.`,
  gossip_bytes_in: `Gossip bytes received, by message type.
    ${packets} stream`,
  gossip_bytes_out: `Gossip bytes sent, by message type.
    ${packets} stream`,
  gossip_drops: `Gossip packets, messages and streams that were dropped.
    all-streams-rate bad-accuser bad-alive bad-incarnation checksum empty encrypted label-missing label-unexpected
    label-wrong late-ack malformed members-full news-full no-source-port not-allowed not-encrypted not-for-us
    packet-rate relays-full send-failed source-streams-full stream-bytes stream-ended stream-error stream-rate
    stream-refused stream-timeout streams-bytes streams-full too-large truncated unknown-member unknown-target
    unsupported wrong-key`,
  gossip_events: `Membership events that this peer observed.
    join update leave suspect fail`,
  gossip_packets_in: `Gossip packets received, by message type.
    ${packets}`,
  gossip_packets_out: `Gossip packets sent, by message type.
    ${packets}`,
  gossip_probes: `Gossip probes that got no response.
    failed`,
  gossip_refutations: `Times that this peer refuted a report that it was suspect or dead.
    refuted`,
  gossip_rounds: `Gossip rounds in which broadcasts were sent.
    told`,
  gossip_seeds: `Seed addresses that did not resolve in DNS.
    unresolved`,
  gossip_syncs: `Full state synchronisations (push/pull) with other members, by result.
    ${answers}`,
  gossip_tags: `Times that this peer began to omit gossip tags that exceeded the size limit.
    omitted`,
  gossip_timers: `Process stalls during which failure detection was suspended.
    late`,
  keyring_files: `Writes and errors of the gossip key file in dataDir.
    ${storedFiles}`,
  link_ask_drops: `Queries to other peers, or their responses, that were dropped.
    not_up congested broken late limit`,
  link_asks: `Queries to other peers, by result.
    known unknown timeout limit`,
  link_batches: `Batches of frames sent and received on links.
    received sent`,
  link_certificates: `Reloads of changed link TLS files, by result.
    reloaded broken`,
  link_failures: `Outbound links that closed or could not be established.
    bad_address unreachable silent refused distrusted wrong_peer violation left closed`,
  link_frames: `Frames sent and received on links.
    received sent unknown`,
  link_http_refusals: `HTTP requests that a link rejected.
    not_up congested unknown too_large exchanges_max`,
  link_http_resets: `HTTP requests that were reset on a link.
    refused broken timeout cancelled limit unrelayed handler_failed`,
  link_note_drops: `One-way messages to other peers, such as directory entries, that were dropped.
    not_up congested`,
  link_refusals: `Inbound links from other peers that were rejected.
    no_hello bad_hello wrong_cluster wrong_protocol not_a_member stale_epoch certificate bad_proof stopping strangers_max`,
  link_sip_drops: `SIP messages that were dropped on a link.
    not_up congested too_large bad_flow handler_failed`,
  link_violations: `Links that were closed because the other peer violated the link protocol.
    answer exchange no_hello second_hello wrong_lane malformed too-many-frames`,
  log_drops: `Lines of the log, the access log or the call records that were dropped.
    buffer-full write-failed`,
  sip_log_events: `Events that can leave a call record or a SIP line of the access log incomplete.
    evicted queue-full recorder-unreachable`,
  misroutes_served: `Forwarded requests that were served here although all known rings assign their routing key to another instance.
    sip http`,
  module_errors: `Uncaught errors in a peer with an embedded module or a rule plug-in, and errors that a module has passed to context.report.
    uncaught-exception unhandled-rejection reported`,
  module_events: `Events that a module has counted with context.count, by the module's own reasons. Those of sailring/audio begin with audio.
    reason-limit audio-no-port audio-offer-rejected audio-answer-rejected audio-move-failed audio-nothing-received
    audio-foreign-packets audio-unconfirmed-address audio-jitter-full audio-thread-late audio-steps-full audio-unread audio-stream-limit
    audio-stream-failed audio-stream-broken audio-stream-silent audio-stream-queue-full audio-stream-bad-message`,
  module_alarms: `Alarms of a module that were fired, failed, were rejected at the limit or found no handler.
    fired handler-error timeout limit no-handler`,
  module_log_drops: `Errors of a module or a rule plug-in that were not logged.
    rate-limit`,
  peer_overload: `Events of this peer's own overload: its start, failed readiness, and rejected HTTP requests.
    began not-ready http-rejected`,
  peer_differences: `Configuration mismatches with other peers that were detected.
    stamp-key link link-inbound clock other-cluster other-key turned-away pools-refused pool-fallbacks store`,
  relayed_rings: `Forwarded requests that the sending peer routed with an older or unknown ring version.
    past unknown`,
  reloads: `Configuration reloads that were applied (taken) or rejected (refused).
    taken refused`,
  rule_faults: `Requests for which the rule plug-in failed.
    plugin`,
  rules: `Run-time changes of the routing rules, and detected differences between peers (mixed).
    replaced refused mixed`,
  server_heartbeats: `Heartbeats from remote servers that register themselves, by result.
    known changed refused accept-failed`,
  server_lookups: `DNS lookups of remote servers, by result. A lookup that had to combine partial responses also counts as partial.
    found none failed partial`,
  servers_left_out: `Remote servers that were ignored because the server limit was reached.
    full`,
  sessions: `Session replication events and errors of the embedded application. A full instance rejects writes (full, characters-full) and replicas (copies-full), and drops sessions whose cookie never came back (unclaimed) or that a call has left in its reserve (ended).
    resumed handed-over returned returns-limit return-postponed lost merged ended unclaimed postponed passed-on looked-for passed-over late unsure full characters-full copies-full forgotten too-large
    set-late gated gate-full keyless key-too-long digest-collision unreadable field-full unwaited listing-dropped`,
  session_store: `Operations and events of the session store: loads, version checks, commits, their failures, and sessions that were woken, expired or unloaded.
    load check commit conflict rejected down failed-operation loads-full unloaded-for-room woken call-restored expired too-large rewound`,
  state_files: `Writes and errors of the cluster state file and the login file in dataDir.
    ${storedFiles}`,
  overview_hops: `Calls between servers that the status no longer considers, because their table was full.
    evicted`,
  overview_reports: `Queries for the cluster overview that another peer did not answer in time.
    unanswered`,
  readiness_checks: `Requests for /readyz whose client the peer could not track, because its table was full.
    clients-full`,
  seed_names: `Former members that the status can no longer report as not running, because their table was full.
    evicted`,
  trace: `Trace queries to other peers that got no response.
    unanswered`,
};
