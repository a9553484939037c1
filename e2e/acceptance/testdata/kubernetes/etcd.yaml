# The test replaces LIFECYCLE.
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
      containers:
      - {name: etcd, image: etcd, lifecycle: LIFECYCLE}
