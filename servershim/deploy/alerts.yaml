# Prometheus rules. Scrape the shims as job "quorumshim" and the gateways as "quorumshim-gateway", for the alerts that they are down.
# Test them with: promtool test rules testdata/alerts_test.yaml
groups:
- name: quorumshim
  rules:
  - alert: QuorumshimDown
    expr: up{job="quorumshim"} == 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: no shim; clients check this member themselves"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#quorumshimdown
  - alert: EtcdMemberWithoutQuorum
    # Not quorumshim_serving, which is also 0 while a member drains. A learner never has a quorum.
    expr: quorumshim_quorum == 0 unless quorumshim_learner == 1
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.instance }}: the etcd member reaches no majority; quorumshim status tells why"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmemberwithoutquorum
  - alert: EtcdMemberUnhealthy
    # This is the clients' view, so it needs no shim. A learner or a draining member is excluded, not unhealthy.
    # The count makes one alert of a whole fleet, and keeps it when single clients restart.
    expr: >-
      count by (endpoint) (
        quorumwise_gateway_members{state="unhealthy"} == 1 or quorumwise_client_member_state{state="unhealthy"} == 1
      )
    for: 10m # A stopped member is unhealthy too, so this has to outlast a reboot.
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.endpoint }}: an etcd member is partitioned or unreachable, as seen by {{ $value }} of its clients; quorumshim status tells why"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmemberunhealthy
  - alert: EtcdRefusesWrites
    # The quorum checks are reads, and pass under an alarm. This counts the clients' own writes, so it needs no shim.
    expr: sum by (reason) (increase(quorumwise_client_failed_total{reason=~"no_space|corrupt"}[5m])) > 0
    labels:
      severity: critical
    annotations:
      summary: "etcd refuses writes because of an alarm ({{ $labels.reason }}); etcdctl alarm list names the member"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdrefuseswrites
  - alert: EtcdMemberSlow
    expr: histogram_quantile(0.9, rate(quorumshim_check_seconds_bucket[5m])) > 0.25
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: one of ten linearizable reads takes over 0.25 s; look at disk and network"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmemberslow
  - alert: EtcdGatewayDown
    expr: up{job="quorumshim-gateway"} == 0
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.instance }}: the gateway is down; its clients cannot reach etcd"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdgatewaydown
  - alert: EtcdGatewayWithoutMember
    expr: count by (instance) (quorumwise_gateway_members) unless count by (instance) (quorumwise_gateway_members{state="healthy"})
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.instance }}: the gateway finds no healthy member; its log tells why"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdgatewaywithoutmember
  - alert: EtcdMemberCorrupt
    expr: quorumshim_corrupt == 1
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.instance }}: a CORRUPT alarm names this member; replace it or restore its data"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmembercorrupt
  - alert: EtcdMemberSlowDisk
    expr: quorumshim_disk_latency_seconds >= 0.025
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: a WAL fsync takes {{ $value | humanizeDuration }}; if this member leads, it slows every client"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmemberslowdisk
  - alert: EtcdSlowLeaderReplaced
    expr: increase(quorumshim_leader_transfers_total[15m]) > 0
    labels:
      severity: info
    annotations:
      summary: "{{ $labels.instance }}: the shim moved the leadership away from this member; check its disk"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdslowleaderreplaced
  - alert: EtcdSlowLeaderNotReplaced
    expr: increase(quorumshim_leader_transfers_failed_total[15m]) > 0
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: the shim could not move the leadership away from a slow disk; its log tells why"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdslowleadernotreplaced
  - alert: QuorumshimUnprotected
    expr: quorumshim_unprotected{cause!~"late_writes_off|certificate_expiry"} > 0 # The first is the operator's choice, and the second has its own alert.
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: the shim cannot give full protection ({{ $labels.cause }}); quorumshim status names the remedy"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#quorumshimunprotected
  - alert: EtcdClientUnprotected
    expr: quorumwise_client_unprotected > 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: failover or leader routing cannot work ({{ $labels.cause }}); the application's log names the remedy"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdclientunprotected
  - alert: EtcdGatewayUnprotected
    expr: quorumwise_gateway_unprotected{cause!="certificate_expiry"} > 0 # That cause has its own alert.
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: the gateway cannot give full protection ({{ $labels.cause }}); its /health names the remedy"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdgatewayunprotected
  - alert: EtcdCertificateExpiry
    # Only the process knows a certificate's lifetime. Without its warning, a short-lived one would always fire.
    expr: >-
      (0 < quorumwise_certificate_expiry_timestamp_seconds - time() < 30 * 86400)
      and on (instance) (
        quorumwise_gateway_unprotected{cause="certificate_expiry"} > 0 or quorumshim_unprotected{cause="certificate_expiry"} > 0
      )
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: the certificate in {{ $labels.file }} expires in {{ $value | humanizeDuration }}; renew it"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdcertificateexpiry
  - alert: EtcdCertificateExpiry
    expr: quorumwise_certificate_expiry_timestamp_seconds <= time()
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.instance }}: the certificate in {{ $labels.file }} has expired; renew it before anything restarts"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdcertificateexpiry
  - alert: QuorumshimConnectionLimit
    expr: increase(quorumshim_refused_connections_total[5m]) > 0
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: the shim turns clients away, which then check the member themselves; see --max-connections"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#quorumshimconnectionlimit
  - alert: EtcdGatewayConnectionLimit
    expr: increase(quorumwise_gateway_refused_connections_total[5m]) > 0
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.instance }}: the gateway refuses connections; raise --max-connections or the file descriptor limit"
      runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdgatewayconnectionlimit
