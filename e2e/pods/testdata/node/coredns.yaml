# The cluster's DNS. An answer, also a negative one, can be 30 s old. Names outside the cluster do not exist.
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns, namespace: kube-system}
data:
  Corefile: |
    cluster.local {
      kubernetes {
        ttl 30
      }
      cache 30
      loadbalance
    }
    . {
      template ANY ANY {
        rcode NXDOMAIN
      }
    }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: coredns, namespace: kube-system}
spec:
  selector:
    matchLabels: {app: coredns}
  template:
    metadata:
      labels: {app: coredns}
    spec:
      containers:
      - name: coredns
        image: tools
        imagePullPolicy: Never
        command: [coredns, -conf, /config/Corefile]
        readinessProbe: {tcpSocket: {port: 53}, periodSeconds: 2}
        resources:
          requests: {cpu: 50m}
        volumeMounts:
        - {name: config, mountPath: /config}
      volumes:
      - {name: config, configMap: {name: coredns}}
---
apiVersion: v1
kind: Service
metadata: {name: kube-dns, namespace: kube-system}
spec:
  clusterIP: 10.235.0.10
  selector: {app: coredns}
  ports:
  - {name: udp, port: 53, protocol: UDP}
  - {name: tcp, port: 53}
