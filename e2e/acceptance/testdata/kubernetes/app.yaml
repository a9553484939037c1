# An application that meets the Pod Security level restricted. Only its containers say so, and a sidecar inherits nothing.
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels: {app: app}
    spec:
      initContainers:
      - name: migrate
        image: app
        securityContext: &restricted
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          seccompProfile: {type: RuntimeDefault}
          capabilities: {drop: [ALL]}
      containers:
      - {name: app, image: app, securityContext: *restricted}
