# Three members, as a user has them before adding anything of ours.
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: etcd}
  ports:
  - {name: client, port: 2379}
  - {name: peer, port: 2380}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd}
spec:
  serviceName: etcd
  replicas: 0 # The tests scale it up after their patches.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: etcd}
  template:
    metadata:
      labels: {app: etcd}
    spec:
      enableServiceLinks: false # etcd would take their variables for its own.
      securityContext: {runAsNonRoot: true, runAsUser: 1000}
      containers:
      - name: etcd
        image: tools
        imagePullPolicy: Never
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        - {name: DOMAIN, value: etcd.$(NAMESPACE).svc.cluster.local}
        - {name: GOMAXPROCS, value: "1"} # Many members share the machine.
        command:
        - etcd
        - --name=$(POD)
        - --data-dir=/data/$(NAMESPACE)/$(POD)
        - --listen-client-urls=http://0.0.0.0:2379
        - --listen-peer-urls=http://0.0.0.0:2380
        - --advertise-client-urls=http://$(POD).$(DOMAIN):2379
        - --initial-advertise-peer-urls=http://$(POD).$(DOMAIN):2380
        - --initial-cluster=etcd-0=http://etcd-0.$(DOMAIN):2380,etcd-1=http://etcd-1.$(DOMAIN):2380,etcd-2=http://etcd-2.$(DOMAIN):2380
        - --auto-compaction-retention=2m
        readinessProbe: {httpGet: {port: 2379, path: /readyz}, periodSeconds: 2}
        resources:
          requests: {cpu: 100m, memory: 64Mi}
          limits: {memory: 4Gi}
        volumeMounts:
        - {name: data, mountPath: /data}
      volumes:
      - {name: data, hostPath: {path: /run/members}} # It is in memory, because members that share a disk would stall together.
