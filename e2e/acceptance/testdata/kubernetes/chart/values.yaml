containerPorts: {client: 2379}
auth:
  rbac: {create: false}
  client: {certFilename: cert.pem, certKeyFilename: key.pem}
networkPolicy:
  allowExternal: true
  ingressNSPodMatchLabels: {}
metrics:
  podMonitor: {additionalLabels: {}}
