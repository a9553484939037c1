# Adds the shim to the bitnami etcd chart: helm upgrade RELEASE CHART -f your-values.yaml -f bitnami-values.yaml
# The chart renders these strings as templates, so they follow your settings for TLS, authentication and ports.
sidecars: |
  {{- $tls := .Values.auth.client }}
  - name: quorumshim
    image: quorumshim:latest
    imagePullPolicy: IfNotPresent
    args:
    - serve
    - --etcd-endpoint=127.0.0.1:{{ .Values.containerPorts.client }}
    - --listen=:2378
    - --metrics-listen=:9378
    - --allow-drain=none # SIGTERM still drains. A service mesh that runs as root would make every caller look local.
    - --handover=always # A sidecar stops with etcd.
    {{- if $tls.secureTransport }}
    {{- if $tls.useAutoTLS }}{{ fail "quorumshim cannot verify auth.client.useAutoTLS: use auth.client.existingSecret" }}{{ end }}
    - --cacert=/pki/{{ default "ca.crt" $tls.caFilename }}
    - --cert=/pki/{{ $tls.certFilename }}
    - --key=/pki/{{ $tls.certKeyFilename }}
    - --cert-file=/pki/{{ $tls.certFilename }}
    - --key-file=/pki/{{ $tls.certKeyFilename }}
    {{- if $tls.enableAuthentication }}
    - --trusted-ca-file=/pki/{{ default "ca.crt" $tls.caFilename }}
    {{- end }}
    volumeMounts:
    - {name: etcd-client-certs, mountPath: /pki, readOnly: true}
    {{- end }}
    {{- if or .Values.auth.rbac.create .Values.auth.rbac.enabled }}
    env:
    # The chart creates only root. Another user needs the root role only for --handover and --move-slow-leader.
    - name: QUORUMSHIM_USER
      value: root
    - name: QUORUMSHIM_PASSWORD
      valueFrom:
        secretKeyRef:
          name: {{ include "etcd.secretName" . }}
          key: {{ include "etcd.secretPasswordKey" . }}
    {{- end }}
    ports:
    - {name: shim, containerPort: 2378}
    - {name: shim-metrics, containerPort: 9378}
    livenessProbe:
      tcpSocket: {port: 2378}
    resources: # There is no CPU limit, because throttling delays detection.
      requests: {cpu: 50m, memory: 64Mi}
      limits: {memory: 768Mi}
    securityContext: # Only dropping late writes needs root and NET_ADMIN.
      runAsUser: 0
      runAsNonRoot: false # It overrides the pod's setting.
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      seccompProfile: {type: RuntimeDefault}
      capabilities: {drop: [ALL], add: [NET_ADMIN]}

# etcd keeps running while the shim drains it.
lifecycleHooks:
  preStop:
    sleep:
      seconds: 6

# The chart's NetworkPolicy opens only etcd's own ports.
networkPolicy:
  extraIngress: |
    - ports:
      - port: 2378
      {{- if not .Values.networkPolicy.allowExternal }}
      from:
      - podSelector:
          matchLabels: {"{{ include "common.names.fullname" . }}-client": "true"}
      - podSelector:
          matchLabels: {app.kubernetes.io/instance: "{{ .Release.Name }}", app.kubernetes.io/component: etcd}
      {{- with .Values.networkPolicy.ingressNSMatchLabels }}
      - namespaceSelector:
          matchLabels: {{ toJson . }}
        podSelector:
          matchLabels: {{ toJson $.Values.networkPolicy.ingressNSPodMatchLabels }}
      {{- end }}
      {{- end }}
    {{- if .Values.metrics.enabled }}
    - ports:
      - port: 9378
    {{- end }}
  extraEgress: |
    - ports:
      - port: 2378
      to:
      - podSelector:
          matchLabels: {app.kubernetes.io/instance: "{{ .Release.Name }}", app.kubernetes.io/component: etcd}

# The chart's PodMonitor scrapes only etcd. This one gives the shims the job name that alerts.yaml expects.
extraDeploy:
- |
  {{- $monitor := .Values.metrics.podMonitor }}
  {{- if and .Values.metrics.enabled $monitor.enabled }}
  apiVersion: monitoring.coreos.com/v1
  kind: PodMonitor
  metadata:
    name: {{ include "common.names.fullname" . }}-quorumshim
    namespace: {{ default (include "common.names.namespace" .) $monitor.namespace }}
    labels: {{ include "common.tplvalues.render" (dict "value" $monitor.additionalLabels "context" $) | fromYaml | toJson }}
  spec:
    namespaceSelector:
      matchNames: ["{{ include "common.names.namespace" . }}"]
    selector:
      matchLabels: {app.kubernetes.io/instance: "{{ .Release.Name }}", app.kubernetes.io/component: etcd}
    podMetricsEndpoints:
    - port: shim-metrics
      relabelings:
      - {targetLabel: job, replacement: quorumshim}
  {{- end }}
