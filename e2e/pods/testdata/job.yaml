# A Job that writes to etcd from an init container and from its main container, and meets the Pod Security level restricted.
apiVersion: batch/v1
kind: Job
metadata: {name: $NAME}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      initContainers:
      - &writer
        name: migrate
        image: tools
        imagePullPolicy: Never
        command: [app, -once]
        args: $ARGS
        securityContext:
          runAsNonRoot: true
          runAsUser: 1000
          allowPrivilegeEscalation: false
          seccompProfile: {type: RuntimeDefault}
          capabilities: {drop: [ALL]}
      containers:
      - {<<: *writer, name: app}
