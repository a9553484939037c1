{{- define "common.names.fullname" }}etcd{{ end }}
{{- define "common.names.namespace" }}{{ .Release.Namespace }}{{ end }}
{{- define "common.tplvalues.render" }}{{ toYaml .value }}{{ end }}
{{- define "etcd.secretName" }}etcd{{ end }}
{{- define "etcd.secretPasswordKey" }}password{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd}
spec:
  selector:
    matchLabels: {app: etcd}
  template:
    metadata:
      labels: {app: etcd}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1000}
      volumes:
      - {name: etcd-client-certs, secret: {secretName: certs}}
      containers:
      - name: etcd
        image: etcd
        lifecycle: {{ toJson .Values.lifecycleHooks }}
      {{- tpl .Values.sidecars . | nindent 6 }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: etcd}
spec:
  podSelector: {}
  ingress: {{ tpl .Values.networkPolicy.extraIngress . | nindent 2 }}
  egress: {{ tpl .Values.networkPolicy.extraEgress . | nindent 2 }}
{{- range .Values.extraDeploy }}
---
{{ tpl . $ }}
{{- end }}
