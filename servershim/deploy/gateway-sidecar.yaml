# The gateway beside an application: kubectl patch deployment app --patch-file gateway-sidecar.yaml
# The application then finds etcd at http://127.0.0.1:23790. See docs/kubernetes.md.
spec:
  template:
    spec:
      initContainers:
      - name: etcd-gateway
        restartPolicy: Always # It starts before the application and stops after it. This needs Kubernetes 1.29 or later.
        image: quorumshim:latest
        imagePullPolicy: IfNotPresent # For the tag latest, the default ignores a local image.
        args:
        - gateway
        - --endpoints=http://etcd-client:2379 # Name a Service that has a cluster IP.
        - --wait-for-dns # Otherwise the gateway exits while that name does not resolve, and the kubelet delays its restarts.
        - --listen-addr=127.0.0.1:23790
        # Uncomment this only if the application follows the member list. It hides dead members from etcdctl.
        # - --advertise-client-url=http://127.0.0.1:23790
        - --metrics-listen=:23791
        ports:
        - {name: gateway-metrics, containerPort: 23791}
        # The kubelet probes the pod's IP address, where only the metrics port listens. That port opens after the
        # one for clients. Do not probe /health, which fails while etcd has no quorum.
        startupProbe:
          tcpSocket: {port: 23791}
          periodSeconds: 1
          failureThreshold: 60
        livenessProbe:
          tcpSocket: {port: 23791}
        resources: # There is no CPU limit, because throttling delays detection.
          requests: {cpu: 50m, memory: 64Mi}
          limits: {memory: 2Gi} # docs/kubernetes.md says how to size it.
        securityContext:
          runAsNonRoot: true
          runAsUser: 65532 # The image's default user is root.
          runAsGroup: 65532
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          capabilities: {drop: [ALL]}
