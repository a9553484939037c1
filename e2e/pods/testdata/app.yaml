# An application that meets the Pod Security level restricted. Only its container says so, and a sidecar inherits nothing.
apiVersion: apps/v1
kind: Deployment
metadata: {name: $NAME}
spec:
  replicas: 0 # The tests scale it up after their patches.
  selector:
    matchLabels: {app: $NAME}
  template:
    metadata:
      labels: {app: $NAME}
    spec:
      containers:
      - name: app
        image: tools
        imagePullPolicy: Never
        command: [app]
        args: $ARGS
        ports:
        - {name: metrics, containerPort: 8080}
        resources:
          requests: {cpu: 30m, memory: 16Mi}
          limits: {memory: 4Gi}
        securityContext:
          runAsNonRoot: true
          runAsUser: 1000
          allowPrivilegeEscalation: false
          seccompProfile: {type: RuntimeDefault}
          capabilities: {drop: [ALL]}
