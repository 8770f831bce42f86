# Prometheus alerts. Severity "page" needs immediate action; "ticket" can wait for working hours.
# After editing, run: promtool test rules alerts.test.yaml
groups:
  - name: sailring
    rules:
      - alert: SailringNobodyReady
        expr: max by (job) (sailring_ready or 0 * up{job="sailring"}) < 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: No peer is ready for new calls or requests
          description: >-
            Run curl http://HOST:7948/readyz to see why a peer is not ready, or read its log. If no peer responds, the
            processes are down or Prometheus cannot reach them.

      - alert: SailringFloatingAddressFails
        expr: max by (job, subject) (sailring_problems{kind="floating"}) > 0
        for: 15s
        labels: { severity: page }
        annotations:
          summary: 'No host has the floating address {{ $labels.subject }}, or several hosts have it'
          description: >-
            Calls and requests that are sent to it fail. Run "sailring status" to see the holders. Check that keepalived
            runs on all hosts, and that they allow VRRP (IP protocol 112) from each other.

      - alert: SailringTrunkDown
        expr: max by (job, trunk) (sailring_trunk_gateway_up) < 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'No gateway of the trunk {{ $labels.trunk }} responds to probes'
          description: >-
            Outgoing calls through it fail. Check the carrier and its DNS records, and that it allows the addresses of
            all peers.

      - alert: SailringTrunkNotRegistered
        expr: max by (job, trunk) (sailring_trunk_registered) < 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'The cluster is not registered at the trunk {{ $labels.trunk }}'
          description: >-
            The carrier delivers no calls. `sailring status` shows its response; check the trunk's credentials and gateways.

      - alert: SailringNoMediaEngine
        expr: max by (job) (sailring_problems{kind="media", severity="critical"}) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: A peer has no usable media engine
          description: New calls are rejected. Start rtpengine, or run "sailring engine enable NAME".

      - alert: SailringMediaProblem
        expr: max by (job, subject) (sailring_problems{kind="media", severity="warning"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Media anchoring has a problem {{ $labels.subject }}'
          description: >-
            An engine is down, lacks an interface or has few free ports. Run
            "sailring status" to see the cause and the remedy.

      - alert: SailringInstanceCritical
        expr: max by (job, kind, subject) (sailring_problems{severity="critical", kind=~"instance|pool"}) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'The {{ $labels.kind }} {{ $labels.subject }} is down or rejects its users'
          description: Run "sailring status" to see the cause and the remedy.

      - alert: SailringProblem
        expr: >-
          max by (job, kind, subject) (
          sailring_problems{kind=~"peer|file"} or sailring_problems{severity="warning", kind=~"instance|requests"}
          ) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'The status has shown a problem for 15 minutes: {{ $labels.kind }} {{ $labels.subject }}'
          description: >-
            Run "sailring status" to see the cause and the remedy. Typical causes are a host that is off, an invalid file
            on disk, or a slow server.

      - alert: SailringPeerNotReady
        expr: (sailring_ready + sailring_draining or 0 * up{job="sailring"}) < 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is not ready and is not draining'
          description: >-
            The other peers serve its traffic. GET /readyz on the peer lists the reasons. If it does not respond, check
            that its process is running.

      - alert: SailringMinority
        expr: sailring_minority > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} reaches less than half of the cluster'
          description: >-
            The network is partitioned (split brain), or most peers are down. Two instances may serve the same conference
            or session. Run "sailring status" on each peer to see which members it cannot reach.

      - alert: SailringSetUpDiffers
        expr: sum by (job, instance, kind) (sailring_differences) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} reports a configuration mismatch with another peer ({{ $labels.kind }})'
          description: >-
            Calls that pass through both peers may fail. Run "sailring status" or read the log to see which peer and
            which setting to correct.

      - alert: SailringWarns
        expr: sailring_warnings > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has {{ $value }} warnings'
          description: >-
            Run "sailring status" on this peer to list them. Typical causes are an unresponsive backend, unusable TLS
            files, an unreachable etcd, or rules that differ from those of the cluster.

      - alert: SailringSessionStoreFails
        expr: sailring_session_store_outage == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'The session store of {{ $labels.instance }} is {{ $labels.cause }}'
          description: >-
            Running calls go on, but requests that need a module's stored values fail. Run "sailring status" to see the
            database and its error.

      - alert: SailringSessionsNearLimit
        expr: sailring_sessions_fill_ratio >= 0.8 and ignoring (limit) sailring_draining == 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit on {{ $labels.limit }}'
          description: >-
            At the limit it stores new sessions only for calls. Add instances, or store less and delete the values that
            are no longer needed.

      - alert: SailringSessionsRejected
        expr: rate(sailring_sessions_total{reason=~"full|characters-full"}[5m]) > 0
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} is full and rejects writes to sessions'
          description: >-
            New visitors and registrations fail, or their proxyKeep values are not stored. Run "sailring status" to see
            the limit. Add instances, or store less.

      - alert: SailringSessionsStranded
        expr: sailring_sessions_stranded > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'No other instance has room for {{ $value }} sessions of {{ $labels.instance }}'
          description: >-
            A crash can lose these sessions, and a drain cannot move them. Add an instance, or enable one that is drained.

      - alert: SailringKeysSplit
        expr: max by (job, served_by) (sailring_split_keys) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} routing keys are active at {{ $labels.served_by }} and also at another instance'
          description: >-
            The users of one conference or room are on different servers, usually after a failure. Run "sailring status"
            to see the instances and how to find the calls. The users at one instance must hang up and call again.

      - alert: SailringLinkDown
        expr: sailring_link_up < 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The link from {{ $labels.instance }} to {{ $labels.peer }} is down'
          description: >-
            Requests that this peer should relay to {{ $labels.peer }} go to other instances. Search the log for
            "link is down". The usual causes are a firewall (TCP port 7947) and certificates.

      - alert: SailringInstanceFails
        expr: >-
          sum by (job, served_by) (rate(sailring_requests_total{status=~"5xx|none", served_by!="none"}[5m]))
          / sum by (job, served_by) (rate(sailring_requests_total{served_by!="none"}[5m]))
          > 0.05
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.served_by }} fails {{ $value | humanizePercentage }} of its requests'
          description: >-
            The backend responds with 5xx or does not respond. Read its log. To send new sessions to other instances,
            run "sailring instance drain {{ $labels.served_by }}".

      - alert: SailringRequestsRefused
        expr: >-
          sum by (job, protocol) (
          rate(sailring_requests_total{status="5xx", served_by="none", method!="OPTIONS"}[5m])) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Peers are rejecting {{ $labels.protocol }} requests with 5xx
          description: >-
            No instance is available, or the peers are overloaded. Run "sailring instance list", and see the reasons in
            sailring_sip_refusals_total and sailring_http_errors_total.

      - alert: SailringCertificateEnds
        # A short-lived certificate is overdue only in the last quarter of its lifetime.
        expr: >-
          sailring_certificate_remaining_seconds < 14 * 86400
          unless sailring_certificate_remaining_seconds >= sailring_certificate_lifetime_seconds / 4
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: 'Certificate {{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: >-
            New TLS connections fail once the certificate has expired. Replace the file; peers load it without a restart.
            For link certificates, run "sailring init --renew".
