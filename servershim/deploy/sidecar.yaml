# Beside etcd in a StatefulSet: kubectl patch statefulset etcd --patch-file sidecar.yaml
spec:
  # A restarted pod has a new address, which its peers and clients cannot find while DNS caches the old one, usually for 30 s.
  # A rollout must not stop the next member before that.
  minReadySeconds: 35
  template:
    spec:
      containers:
      - name: etcd # that of your StatefulSet; it stays for as long as the shim drains
        lifecycle:
          preStop: # A hook has one handler, so this replaces yours. To keep yours, see docs/kubernetes.md.
            exec: null
            httpGet: null
            sleep:
              seconds: 6
      - name: quorumshim
        image: quorumshim:latest
        imagePullPolicy: IfNotPresent # For the tag latest, the default ignores a local image.
        args:
        - serve
        - --listen=:2378
        - --metrics-listen=:9378
        - --allow-drain=none # SIGTERM still drains. A service mesh that runs as root would make every caller look local.
        - --handover=always # A sidecar stops with etcd. With authentication, its user needs the root role.
        ports:
        - name: shim
          containerPort: 2378
        - name: shim-metrics
          containerPort: 9378
        livenessProbe: # all services but etcd.live depend on etcd; with TLS: tcpSocket
          grpc:
            port: 2378
            service: etcd.live
        resources: # no limit of CPU: throttling delays detection
          requests:
            cpu: 50m
            memory: 64Mi
          limits:
            memory: 768Mi # Sized for the default of --max-connections.
        securityContext: # to drop late writes; without it the shim says that it does not
          runAsUser: 0
          runAsNonRoot: false # It overrides the pod's setting.
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
          capabilities:
            drop: [ALL]
            add: [NET_ADMIN]
