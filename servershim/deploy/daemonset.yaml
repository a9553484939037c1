# For clusters made by kubeadm, where etcd runs on the control-plane hosts: kubectl apply -f daemonset.yaml
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: quorumshim
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app: quorumshim
  template:
    metadata:
      labels:
        app: quorumshim
    spec:
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector:
        node-role.kubernetes.io/control-plane: ""
      tolerations:
      - operator: Exists
      containers:
      - name: quorumshim
        image: quorumshim:latest
        imagePullPolicy: IfNotPresent # For the tag latest, the default ignores a local image.
        args:
        - serve
        - --etcd-endpoint=https://127.0.0.1:2379
        - --cacert=/pki/ca.crt
        - --cert=/pki/healthcheck-client.crt
        - --key=/pki/healthcheck-client.key
        - --listen=:2378 # lets in clients with a certificate of etcd's CA
        - --trusted-ca-file=/pki/ca.crt
        - --cert-file=/pki/server.crt
        - --key-file=/pki/server.key
        - --metrics-listen=127.0.0.1:9378
        - --allow-drain=local # Only root on this host. With cn=NAME, only with that client certificate.
        - --drain-time=0 # etcd does not stop with the shim: else clients leave each member when the shims are upgraded
        livenessProbe:
          tcpSocket:
            port: 2378
        resources: # no limit of CPU: throttling delays detection
          requests:
            cpu: 50m
            memory: 64Mi
          limits:
            memory: 768Mi # Sized for the default of --max-connections.
        securityContext: # It runs as root, because only their owner may read kubeadm's keys.
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          capabilities:
            drop: [ALL]
            add:
            - DAC_OVERRIDE # On some hosts the keys belong to the user etcd.
            - NET_ADMIN # It is needed to drop late writes.
        volumeMounts: # Single files, because their directory also holds the key of the CA.
        - {name: ca-crt, mountPath: /pki/ca.crt, readOnly: true}
        - {name: healthcheck-client-crt, mountPath: /pki/healthcheck-client.crt, readOnly: true}
        - {name: healthcheck-client-key, mountPath: /pki/healthcheck-client.key, readOnly: true}
        - {name: server-crt, mountPath: /pki/server.crt, readOnly: true}
        - {name: server-key, mountPath: /pki/server.key, readOnly: true}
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
