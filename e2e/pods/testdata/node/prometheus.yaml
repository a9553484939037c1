# Prometheus evaluates the shipped alerts, unchanged, for the namespaces in which etcd is rolled out.
global: {scrape_interval: 5s, evaluation_interval: 5s}
rule_files: [../../../../servershim/deploy/alerts.yaml]
scrape_configs:
- job_name: application
  kubernetes_sd_configs:
  - {role: pod, kubeconfig_file: /etc/kubernetes/super-admin.conf}
  relabel_configs:
  - {source_labels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_container_port_name], regex: "rollouts.*;.*metrics", action: keep}
  - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
  - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: shim-metrics, target_label: job, replacement: quorumshim}
  - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: gateway-metrics, target_label: job, replacement: quorumshim-gateway}
