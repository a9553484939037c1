# In each test, exactly one alert fires, and only for the instance or endpoint "bad".
# The first test of each alert also checks its notification: the labels, the expanded summary and the link to the runbook.
rule_files: [../alerts.yaml]
tests:
- name: QuorumshimDown
  interval: 1m
  input_series:
  - {series: 'up{instance="bad",job="quorumshim"}', values: 0x20}
  - {series: 'up{instance="good",job="quorumshim"}', values: 1x20}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="QuorumshimDown",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: QuorumshimDown
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, job: quorumshim, severity: warning}
      exp_annotations:
        summary: "bad: no shim; clients check this member themselves"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#quorumshimdown
- name: EtcdGatewayDown
  interval: 1m
  input_series:
  - {series: 'up{instance="bad",job="quorumshim-gateway"}', values: 0x20}
  - {series: 'up{instance="good",job="quorumshim-gateway"}', values: 1x20}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdGatewayDown",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdGatewayDown
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, job: quorumshim-gateway, severity: critical}
      exp_annotations:
        summary: "bad: the gateway is down; its clients cannot reach etcd"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdgatewaydown
- name: EtcdMemberWithoutQuorum
  interval: 1m
  input_series:
  - {series: 'quorumshim_quorum{instance="bad"}', values: 0x20}
  - {series: 'quorumshim_learner{instance="bad"}', values: 0x20}
  - {series: 'quorumshim_quorum{instance="learner"}', values: 0x20}
  - {series: 'quorumshim_learner{instance="learner"}', values: 1x20}
  - {series: 'quorumshim_quorum{instance="good"}', values: 1x20}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdMemberWithoutQuorum",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdMemberWithoutQuorum
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: critical}
      exp_annotations:
        summary: "bad: the etcd member reaches no majority; quorumshim status tells why"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmemberwithoutquorum
- name: EtcdMemberUnhealthy from a gateway
  interval: 1m
  input_series:
  - {series: 'quorumwise_gateway_members{instance="a",endpoint="bad",state="unhealthy"}', values: 1x20}
  - {series: 'quorumwise_gateway_members{instance="a",endpoint="good",state="healthy"}', values: 1x20}
  - {series: 'quorumwise_gateway_members{instance="a",endpoint="drained-or-learner",state="excluded"}', values: 1x20}
  - {series: 'quorumwise_gateway_members{instance="a",endpoint="rebooting",state="unhealthy"}', values: _x11 1x9}
  - {series: 'quorumwise_gateway_members{instance="a",endpoint="restarted",state="unhealthy"}', values: _x9 1 stale _x9 1}
  promql_expr_test:
  - expr: count by (alertname, endpoint) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdMemberUnhealthy",endpoint="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdMemberUnhealthy
    eval_time: 20m
    exp_alerts:
    - exp_labels: {endpoint: bad, severity: warning}
      exp_annotations:
        summary: "bad: an etcd member is partitioned or unreachable, as seen by 1 of its clients; quorumshim status tells why"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmemberunhealthy
- name: EtcdMemberUnhealthy from the library
  interval: 1m
  input_series:
  - {series: 'quorumwise_client_member_state{instance="a",endpoint="bad",member="1",state="unhealthy"}', values: 1x20}
  - {series: 'quorumwise_client_member_state{instance="a",endpoint="good",member="2",state="unhealthy"}', values: 0x20}
  - {series: 'quorumwise_client_member_state{instance="a",endpoint="good",member="2",state="healthy"}', values: 1x20}
  - {series: 'quorumwise_client_member_state{instance="a",endpoint="drained-or-learner",member="3",state="excluded"}', values: 1x20}
  - {series: 'quorumwise_client_member_state{instance="a",endpoint="rebooting",member="4",state="unhealthy"}', values: 0x10 1x9}
  promql_expr_test:
  - expr: count by (alertname, endpoint) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdMemberUnhealthy",endpoint="bad"}', value: 1}]
- name: EtcdMemberUnhealthy once for a fleet
  interval: 1m
  input_series:
  - {series: 'quorumwise_gateway_members{instance="a",endpoint="bad",state="unhealthy"}', values: 1x20}
  - {series: 'quorumwise_gateway_members{instance="a",endpoint="good",state="healthy"}', values: 1x20}
  - {series: 'quorumwise_client_member_state{instance="b",endpoint="bad",member="1",state="unhealthy"}', values: 1x20}
  - {series: 'quorumwise_client_member_state{instance="c",endpoint="bad",member="1",state="unhealthy"}', values: 1x20}
  promql_expr_test:
  - expr: count by (alertname, endpoint) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdMemberUnhealthy",endpoint="bad"}', value: 1}]
- name: EtcdMemberUnhealthy while clients are replaced
  interval: 1m
  input_series:
  - {series: 'quorumwise_client_member_state{instance="old",endpoint="bad",member="1",state="unhealthy"}', values: 1x15 stale}
  - {series: 'quorumwise_client_member_state{instance="new",endpoint="bad",member="1",state="unhealthy"}', values: _x15 1x5}
  promql_expr_test:
  - expr: count by (alertname, endpoint) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdMemberUnhealthy",endpoint="bad"}', value: 1}]
- name: EtcdMemberSlow
  interval: 1m
  input_series:
  - {series: 'quorumshim_check_seconds_bucket{instance="bad",le="0.128"}', values: 0x20}
  - {series: 'quorumshim_check_seconds_bucket{instance="bad",le="0.512"}', values: 0+600x20}
  - {series: 'quorumshim_check_seconds_bucket{instance="bad",le="+Inf"}', values: 0+600x20}
  - {series: 'quorumshim_check_seconds_bucket{instance="good",le="0.128"}', values: 0+600x20}
  - {series: 'quorumshim_check_seconds_bucket{instance="good",le="0.512"}', values: 0+600x20}
  - {series: 'quorumshim_check_seconds_bucket{instance="good",le="+Inf"}', values: 0+600x20}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdMemberSlow",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdMemberSlow
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: warning}
      exp_annotations:
        summary: "bad: one of ten linearizable reads takes over 0.25 s; look at disk and network"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmemberslow
- name: EtcdGatewayWithoutMember
  interval: 1m
  input_series:
  - {series: 'quorumwise_gateway_members{instance="bad",state="unknown"}', values: 1x20}
  - {series: 'quorumwise_gateway_members{instance="good",state="excluded"}', values: 1x20}
  - {series: 'quorumwise_gateway_members{instance="good",state="healthy"}', values: 1x20}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdGatewayWithoutMember",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdGatewayWithoutMember
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: critical}
      exp_annotations:
        summary: "bad: the gateway finds no healthy member; its log tells why"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdgatewaywithoutmember
- name: EtcdMemberCorrupt
  interval: 1m
  input_series:
  - {series: 'quorumshim_corrupt{instance="bad"}', values: 1x20}
  - {series: 'quorumshim_corrupt{instance="good"}', values: 0x20}
  - {series: 'quorumshim_corrupt{instance="brief"}', values: 0x19 1}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdMemberCorrupt",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdMemberCorrupt
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: critical}
      exp_annotations:
        summary: "bad: a CORRUPT alarm names this member; replace it or restore its data"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmembercorrupt
- name: EtcdMemberSlowDisk
  interval: 1m
  input_series:
  - {series: 'quorumshim_disk_latency_seconds{instance="bad"}', values: 0.2x20}
  - {series: 'quorumshim_disk_latency_seconds{instance="good"}', values: 0.008x20}
  - {series: 'quorumshim_disk_latency_seconds{instance="brief"}', values: 0.002x18 1 1}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdMemberSlowDisk",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdMemberSlowDisk
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: warning}
      exp_annotations:
        summary: "bad: a WAL fsync takes 200ms; if this member leads, it slows every client"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdmemberslowdisk
- name: EtcdSlowLeaderReplaced
  interval: 1m
  input_series:
  - {series: 'quorumshim_leader_transfers_total{instance="bad"}', values: 0x17 1 1 1}
  - {series: 'quorumshim_leader_transfers_total{instance="long-ago"}', values: 0 1x19}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdSlowLeaderReplaced",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdSlowLeaderReplaced
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: info}
      exp_annotations:
        summary: "bad: the shim moved the leadership away from this member; check its disk"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdslowleaderreplaced
- name: EtcdSlowLeaderNotReplaced
  interval: 1m
  input_series:
  - {series: 'quorumshim_leader_transfers_failed_total{instance="bad"}', values: 0x17 1 1 1}
  - {series: 'quorumshim_leader_transfers_failed_total{instance="long-ago"}', values: 0 1x19}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdSlowLeaderNotReplaced",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdSlowLeaderNotReplaced
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: warning}
      exp_annotations:
        summary: "bad: the shim could not move the leadership away from a slow disk; its log tells why"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdslowleadernotreplaced
- name: QuorumshimUnprotected
  interval: 1m
  input_series:
  - {series: 'quorumshim_unprotected{instance="bad",cause="no_login"}', values: 1x20}
  - {series: 'quorumshim_unprotected{instance="good",cause="no_login"}', values: 0x20}
  - {series: 'quorumshim_unprotected{instance="brief",cause="no_login"}', values: 0x19 1}
  - {series: 'quorumshim_unprotected{instance="chosen",cause="late_writes_off"}', values: 1x20}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="QuorumshimUnprotected",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: QuorumshimUnprotected
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, cause: no_login, severity: warning}
      exp_annotations:
        summary: "bad: the shim cannot give full protection (no_login); quorumshim status names the remedy"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#quorumshimunprotected
- name: EtcdClientUnprotected
  interval: 1m
  input_series:
  - {series: 'quorumwise_client_unprotected{instance="bad",cause="leader_unknown"}', values: 1x20}
  - {series: 'quorumwise_client_unprotected{instance="good",cause="leader_unknown"}', values: 0x20}
  - {series: 'quorumwise_client_unprotected{instance="brief",cause="leader_unknown"}', values: 0x19 1}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdClientUnprotected",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdClientUnprotected
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, cause: leader_unknown, severity: warning}
      exp_annotations:
        summary: "bad: failover or leader routing cannot work (leader_unknown); the application's log names the remedy"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdclientunprotected
- name: EtcdGatewayUnprotected
  interval: 1m
  input_series:
  - {series: 'quorumwise_gateway_unprotected{instance="bad",cause="checks_fail"}', values: 1x20}
  - {series: 'quorumwise_gateway_unprotected{instance="good",cause="checks_fail"}', values: 0x20}
  - {series: 'quorumwise_gateway_unprotected{instance="brief",cause="checks_fail"}', values: 0x19 1}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdGatewayUnprotected",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdGatewayUnprotected
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, cause: checks_fail, severity: warning}
      exp_annotations:
        summary: "bad: the gateway cannot give full protection (checks_fail); its /health names the remedy"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdgatewayunprotected
- name: QuorumshimConnectionLimit
  interval: 1m
  input_series:
  - {series: 'quorumshim_refused_connections_total{instance="bad"}', values: 0x17 1 1 1}
  - {series: 'quorumshim_refused_connections_total{instance="long-ago"}', values: 0 1x19}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="QuorumshimConnectionLimit",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: QuorumshimConnectionLimit
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: warning}
      exp_annotations:
        summary: "bad: the shim turns clients away, which then check the member themselves; see --max-connections"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#quorumshimconnectionlimit
- name: EtcdGatewayConnectionLimit
  interval: 1m
  input_series:
  - {series: 'quorumwise_gateway_refused_connections_total{instance="bad"}', values: 0x17 1 1 1}
  - {series: 'quorumwise_gateway_refused_connections_total{instance="long-ago"}', values: 0 1x19}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdGatewayConnectionLimit",instance="bad"}', value: 1}]
  alert_rule_test:
  - alertname: EtcdGatewayConnectionLimit
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: bad, severity: critical}
      exp_annotations:
        summary: "bad: the gateway refuses connections; raise --max-connections or the file descriptor limit"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdgatewayconnectionlimit
- name: EtcdRefusesWrites
  interval: 1m
  input_series:
  - {series: 'quorumwise_client_failed_total{instance="a",kind="write",reason="no_space"}', values: 0x17 1 1 1}
  - {series: 'quorumwise_client_failed_total{instance="b",kind="lock",reason="no_space"}', values: 0x17 5 9 9}
  - {series: 'quorumwise_client_failed_total{instance="long-ago",kind="write",reason="corrupt"}', values: 0 1x19}
  - {series: 'quorumwise_client_failed_total{instance="a",kind="write",reason="deadline"}', values: 0+1x20}
  alert_rule_test:
  - alertname: EtcdRefusesWrites
    eval_time: 20m
    exp_alerts:
    - exp_labels: {reason: no_space, severity: critical}
      exp_annotations:
        summary: "etcd refuses writes because of an alarm (no_space); etcdctl alarm list names the member"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdrefuseswrites
- name: EtcdCertificateExpiry
  interval: 1m
  input_series: # The test begins at the Unix time 0.
  - {series: 'quorumwise_certificate_expiry_timestamp_seconds{instance="gateway",file="soon.pem"}', values: 865200x20}
  - {series: 'quorumwise_certificate_expiry_timestamp_seconds{instance="gateway",file="ca.pem"}', values: 300000000x20}
  - {series: 'quorumwise_gateway_unprotected{instance="gateway",cause="certificate_expiry"}', values: 1x20}
  - {series: 'quorumwise_certificate_expiry_timestamp_seconds{instance="shim",file="soon.pem"}', values: 87600x20}
  - {series: 'quorumwise_certificate_expiry_timestamp_seconds{instance="shim",file="expired.pem"}', values: 1140x20}
  - {series: 'quorumshim_unprotected{instance="shim",cause="certificate_expiry"}', values: 1x20}
  - {series: 'quorumwise_certificate_expiry_timestamp_seconds{instance="short-lived",file="hourly.pem"}', values: 3600x20}
  - {series: 'quorumwise_gateway_unprotected{instance="short-lived",cause="certificate_expiry"}', values: 0x20}
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples: [{labels: '{alertname="EtcdCertificateExpiry"}', value: 3}]
  alert_rule_test:
  - alertname: EtcdCertificateExpiry
    eval_time: 20m
    exp_alerts:
    - exp_labels: {instance: gateway, file: soon.pem, severity: warning}
      exp_annotations:
        summary: "gateway: the certificate in soon.pem expires in 10d 0h 0m 0s; renew it"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdcertificateexpiry
    - exp_labels: {instance: shim, file: soon.pem, severity: warning}
      exp_annotations:
        summary: "shim: the certificate in soon.pem expires in 1d 0h 0m 0s; renew it"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdcertificateexpiry
    - exp_labels: {instance: shim, file: expired.pem, severity: critical}
      exp_annotations:
        summary: "shim: the certificate in expired.pem has expired; renew it before anything restarts"
        runbook_url: https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md#etcdcertificateexpiry
