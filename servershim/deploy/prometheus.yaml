# A Prometheus configuration for shims, gateways and alerts.yaml. The alerts and the dashboard expect these job names.
rule_files:
- alerts.yaml

scrape_configs:
# Each shim needs a --metrics-listen that Prometheus can reach. The systemd unit and the DaemonSet use loopback.
- job_name: quorumshim
  static_configs:
  - targets: [etcd-1.example:9378, etcd-2.example:9378, etcd-3.example:9378]

# So does each gateway.
- job_name: quorumshim-gateway
  static_configs:
  - targets: [app-1.example:23791]
