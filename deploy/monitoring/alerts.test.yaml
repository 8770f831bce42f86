# promtool test rules alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: no alert fires for a healthy cluster, even with client errors
    interval: 1m
    input_series:
      - { series: 'up{job="sailring", instance="a"}', values: 1x90 }
      - { series: 'sailring_ready{job="sailring", instance="a"}', values: 1x90 }
      - { series: 'sailring_draining{job="sailring", instance="a"}', values: 0x90 }
      - { series: 'sailring_minority{job="sailring", instance="a"}', values: 0x90 }
      - { series: 'sailring_warnings{job="sailring", instance="a"}', values: 0x50 3x5 0x35 }
      - { series: 'sailring_differences{job="sailring", instance="a", kind="clock"}', values: 0x90 }
      - { series: 'sailring_link_up{job="sailring", instance="a", peer="b"}', values: 1x90 }
      - series: 'sailring_requests_total{job="sailring", instance="a", protocol="sip", method="INVITE", status="2xx", served_by="b"}'
        values: 0+60x90
      - series: 'sailring_requests_total{job="sailring", instance="a", protocol="sip", method="INVITE", status="4xx", served_by="b"}'
        values: 0+60x90
      - series: 'sailring_requests_total{job="sailring", instance="a", protocol="sip", method="INVITE", status="5xx", served_by="b"}'
        values: 0+1x90
      # A load balancer sends OPTIONS health checks to a draining peer.
      - series: 'sailring_requests_total{job="sailring", instance="a", protocol="sip", method="OPTIONS", status="5xx", served_by="none"}'
        values: 0+60x90
      - series: 'sailring_certificate_remaining_seconds{job="sailring", instance="a", use="link", file="link.pem"}'
        values: 2000000-60x90
    promql_expr_test:
      - { expr: count(ALERTS), eval_time: 85m, exp_samples: [] }

  - name: one peer is down and the other is an unready minority
    interval: 1m
    input_series:
      - { series: 'up{job="sailring", instance="a"}', values: 1x90 }
      - { series: 'up{job="sailring", instance="b"}', values: 1 0x90 }
      - { series: 'sailring_ready{job="sailring", instance="a"}', values: 0x90 }
      - { series: 'sailring_ready{job="sailring", instance="b"}', values: 1 stale }
      - { series: 'sailring_draining{job="sailring", instance="a"}', values: 0x90 }
      - { series: 'sailring_draining{job="sailring", instance="b"}', values: 0 stale }
      - { series: 'sailring_minority{job="sailring", instance="a"}', values: 0 1x90 }
      - { series: 'sailring_link_up{job="sailring", instance="a", peer="b"}', values: 1 0x90 }
    promql_expr_test:
      - expr: count by (alertname, severity, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="SailringNobodyReady", severity="page"}'
            value: 1
          - labels: '{alertname="SailringPeerNotReady", severity="ticket", instance="a"}'
            value: 1
          - labels: '{alertname="SailringPeerNotReady", severity="ticket", instance="b"}'
            value: 1
          - labels: '{alertname="SailringMinority", severity="page", instance="a"}'
            value: 1
          - labels: '{alertname="SailringLinkDown", severity="ticket", instance="a"}'
            value: 1

  - name: no alert fires for a drained peer
    interval: 1m
    input_series:
      - { series: 'up{job="sailring", instance="a"}', values: 1x90 }
      - { series: 'up{job="sailring", instance="b"}', values: 1x90 }
      - { series: 'sailring_ready{job="sailring", instance="a"}', values: 1x90 }
      - { series: 'sailring_ready{job="sailring", instance="b"}', values: 0x90 }
      - { series: 'sailring_draining{job="sailring", instance="a"}', values: 0x90 }
      - { series: 'sailring_draining{job="sailring", instance="b"}', values: 1x90 }
    promql_expr_test:
      - { expr: count(ALERTS), eval_time: 85m, exp_samples: [] }

  - name: a backend does not respond, and peers reject requests
    interval: 1m
    input_series:
      - series: 'sailring_requests_total{job="sailring", instance="a", protocol="sip", method="INVITE", status="2xx", served_by="b"}'
        values: 0+90x90
      - series: 'sailring_requests_total{job="sailring", instance="a", protocol="sip", method="INVITE", status="none", served_by="b"}'
        values: 0+10x90
      - series: 'sailring_requests_total{job="sailring", instance="a", protocol="sip", method="INVITE", status="5xx", served_by="none"}'
        values: 0+1x90
    promql_expr_test:
      - expr: count by (alertname, severity, served_by, protocol) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="SailringInstanceFails", severity="page", served_by="b"}'
            value: 1
          - labels: '{alertname="SailringRequestsRefused", severity="page", protocol="sip"}'
            value: 1

  - name: stamp keys differ, a peer has a warning, and a certificate expires soon
    interval: 1m
    input_series:
      - { series: 'sailring_warnings{job="sailring", instance="a"}', values: 1x90 }
      - { series: 'sailring_differences{job="sailring", instance="a", kind="clock"}', values: 0x90 }
      - series: 'sailring_differences{job="sailring", instance="a", kind="stamp-key"}'
        values: 1x90
      - series: 'sailring_certificate_remaining_seconds{job="sailring", instance="a", use="link", file="link.pem"}'
        values: 1000000-60x90
    promql_expr_test:
      - expr: count by (alertname, severity, kind, use) (ALERTS{alertstate="firing"})
        eval_time: 85m
        exp_samples:
          - labels: '{alertname="SailringSetUpDiffers", severity="page", kind="stamp-key"}'
            value: 1
          - labels: '{alertname="SailringCertificateEnds", severity="ticket", use="link"}'
            value: 1
          - labels: '{alertname="SailringWarns", severity="ticket"}'
            value: 1

  - name: of two certificates that last six days, one has not been renewed
    interval: 1m
    input_series:
      - series: 'sailring_certificate_lifetime_seconds{job="sailring", instance="a", use="sip"}'
        values: 518400x90
      - series: 'sailring_certificate_remaining_seconds{job="sailring", instance="a", use="sip"}'
        values: 180000-60x90
      - series: 'sailring_certificate_lifetime_seconds{job="sailring", instance="a", use="http"}'
        values: 518400x90
      - series: 'sailring_certificate_remaining_seconds{job="sailring", instance="a", use="http"}'
        values: 120000-60x90
    promql_expr_test:
      - expr: count by (alertname, use) (ALERTS{alertstate="firing"})
        eval_time: 85m
        exp_samples:
          - labels: '{alertname="SailringCertificateEnds", use="http"}'
            value: 1

  - name: two peers report that a conference is on two servers
    interval: 1m
    input_series:
      - { series: 'sailring_split_keys{job="sailring", instance="a", served_by="x"}', values: 1x9 }
      - { series: 'sailring_split_keys{job="sailring", instance="a", served_by="y"}', values: 1x9 }
      - { series: 'sailring_split_keys{job="sailring", instance="a", served_by="z"}', values: 0x9 }
      - { series: 'sailring_split_keys{job="sailring", instance="b", served_by="x"}', values: 1x9 }
    promql_expr_test:
      - expr: count by (alertname, served_by) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="SailringKeysSplit", served_by="x"}'
            value: 1
          - labels: '{alertname="SailringKeysSplit", served_by="y"}'
            value: 1

  - name: no host has the floating address, a trunk and a server are down, and a file is invalid
    interval: 1m
    input_series:
      - series: 'sailring_problems{job="sailring", instance="a", severity="critical", kind="floating", subject="192.0.2.10"}'
        values: 1x30
      - series: 'sailring_problems{job="sailring", instance="b", severity="critical", kind="floating", subject="192.0.2.10"}'
        values: 1x30
      - series: 'sailring_problems{job="sailring", instance="a", severity="critical", kind="instance", subject="x"}'
        values: 1x30
      - series: 'sailring_problems{job="sailring", instance="a", severity="warning", kind="file", subject="b"}'
        values: 1x30
      - series: 'sailring_trunk_gateway_up{job="sailring", instance="a", trunk="dead", gateway="1"}'
        values: 0x30
      - series: 'sailring_trunk_gateway_up{job="sailring", instance="a", trunk="half", gateway="1"}'
        values: 0x30
      - series: 'sailring_trunk_gateway_up{job="sailring", instance="a", trunk="half", gateway="2"}'
        values: 1x30
      - series: 'sailring_problems{job="sailring", instance="a", severity="critical", kind="media"}'
        values: 1x30
      - series: 'sailring_problems{job="sailring", instance="a", severity="warning", kind="media", subject="rtp-1"}'
        values: 1x30
      - series: 'sailring_trunk_registered{job="sailring", instance="a", trunk="half"}'
        values: 0x30
    promql_expr_test:
      - expr: count by (alertname, severity, subject, trunk) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="SailringFloatingAddressFails", severity="page", subject="192.0.2.10"}'
            value: 1
          - labels: '{alertname="SailringNoMediaEngine", severity="page"}'
            value: 1
          - labels: '{alertname="SailringMediaProblem", severity="ticket", subject="rtp-1"}'
            value: 1
          - labels: '{alertname="SailringTrunkDown", severity="page", trunk="dead"}'
            value: 1
          - labels: '{alertname="SailringTrunkNotRegistered", severity="page", trunk="half"}'
            value: 1
          - labels: '{alertname="SailringInstanceCritical", severity="page", subject="x"}'
            value: 1
          - labels: '{alertname="SailringProblem", severity="ticket", subject="b"}'
            value: 1

  - name: one instance is full, one is nearly full, and a draining one holds many replicas
    interval: 1m
    input_series:
      - series: 'sailring_sessions_fill_ratio{job="sailring", instance="a", limit="sessions"}'
        values: 1x30
      - series: 'sailring_sessions_fill_ratio{job="sailring", instance="b", limit="sessions"}'
        values: 0.1x30
      - series: 'sailring_sessions_fill_ratio{job="sailring", instance="b", limit="characters"}'
        values: 0.9x30
      - series: 'sailring_sessions_fill_ratio{job="sailring", instance="c", limit="sessions"}'
        values: 0.9x30
      - series: 'sailring_draining{job="sailring", instance="a"}'
        values: 0x30
      - series: 'sailring_draining{job="sailring", instance="b"}'
        values: 0x30
      - series: 'sailring_draining{job="sailring", instance="c"}'
        values: 1x30
      - series: 'sailring_sessions_total{job="sailring", instance="a", reason="full"}'
        values: 0+5x30
      - series: 'sailring_sessions_total{job="sailring", instance="b", reason="unclaimed"}'
        values: 0+5x30
      - series: 'sailring_sessions_stranded{job="sailring", instance="b"}'
        values: 7x30
    promql_expr_test:
      - expr: count by (alertname, instance, limit) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="SailringSessionsNearLimit", instance="a", limit="sessions"}'
            value: 1
          - labels: '{alertname="SailringSessionsNearLimit", instance="b", limit="characters"}'
            value: 1
          - labels: '{alertname="SailringSessionsRejected", instance="a"}'
            value: 1
          - labels: '{alertname="SailringSessionsStranded", instance="b"}'
            value: 1

  - name: a session store that fails for long, and one that only restarts
    interval: 1m
    input_series:
      - series: 'sailring_session_store_outage{job="sailring", instance="a", cause="full"}'
        values: 1x5
      - series: 'sailring_session_store_outage{job="sailring", instance="a", cause="down"}'
        values: 0x5
      - series: 'sailring_session_store_outage{job="sailring", instance="b", cause="down"}'
        values: 0 0 0 1 0
    promql_expr_test:
      - expr: count by (alertname, instance, cause) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="SailringSessionStoreFails", instance="a", cause="full"}'
            value: 1
