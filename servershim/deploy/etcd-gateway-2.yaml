# One of two gateways for /etc/kubernetes/manifests of each control-plane host: see docs/kubernetes.md.
# Each is a pod of its own, so that the API server can use one while the other restarts.
apiVersion: v1
kind: Pod
metadata:
  name: etcd-gateway-2
  namespace: kube-system
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  containers:
  - name: gateway
    image: quorumshim:latest
    imagePullPolicy: IfNotPresent
    command:
    - /quorumshim
    - gateway
    - --grpc
    - --endpoints=https://127.0.0.1:2379
    - --cluster
    - --cacert=/etc/kubernetes/pki/etcd/ca.crt
    - --cert=/etc/kubernetes/pki/etcd/healthcheck-client.crt
    - --key=/etc/kubernetes/pki/etcd/healthcheck-client.key
    - --lend-certificate
    - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt # Without it, every process on the host could use etcd.
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --key-file=/etc/kubernetes/pki/etcd/server.key
    - --listen-addr=127.0.0.1:23792
    - --metrics-listen=127.0.0.1:23793
    livenessProbe: # Do not probe /health, which fails while etcd has no quorum.
      tcpSocket: {host: 127.0.0.1, port: 23793} # Keep it the same as --metrics-listen.
      failureThreshold: 8 # A restart interrupts the API server's calls and watches.
    securityContext: # It runs as root, because only their owner may read kubeadm's keys.
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      seccompProfile: {type: RuntimeDefault}
      capabilities: {drop: [ALL], add: [DAC_OVERRIDE]} # On some hosts the keys belong to the user etcd.
    resources: # There is no memory limit, because the API server's lists grow with the cluster.
      requests:
        cpu: 50m
        memory: 50Mi
    volumeMounts: # Single files, because their directory also holds the key of the CA.
    - {name: ca-crt, mountPath: /etc/kubernetes/pki/etcd/ca.crt, readOnly: true}
    - {name: healthcheck-client-crt, mountPath: /etc/kubernetes/pki/etcd/healthcheck-client.crt, readOnly: true}
    - {name: healthcheck-client-key, mountPath: /etc/kubernetes/pki/etcd/healthcheck-client.key, readOnly: true}
    - {name: server-crt, mountPath: /etc/kubernetes/pki/etcd/server.crt, readOnly: true}
    - {name: server-key, mountPath: /etc/kubernetes/pki/etcd/server.key, readOnly: true}
  volumes:
  - name: ca-crt
    hostPath: {path: /etc/kubernetes/pki/etcd/ca.crt, type: File}
  - name: healthcheck-client-crt
    hostPath: {path: /etc/kubernetes/pki/etcd/healthcheck-client.crt, type: File}
  - name: healthcheck-client-key
    hostPath: {path: /etc/kubernetes/pki/etcd/healthcheck-client.key, type: File}
  - name: server-crt
    hostPath: {path: /etc/kubernetes/pki/etcd/server.crt, type: File}
  - name: server-key
    hostPath: {path: /etc/kubernetes/pki/etcd/server.key, type: File}
