apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /etc/kubernetes/manifests
volumePluginDir: /run/plugins
clusterDNS: [10.235.0.10]
clusterDomain: cluster.local
authentication: {x509: {clientCAFile: /etc/kubernetes/pki/ca.crt}}
authorization: {mode: AlwaysAllow}

# The node is a guest on this machine, whose swap, limits, memory and disk are not for it to manage.
featureGates: {KubeletInUserNamespace: true}
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: 10000
makeIPTablesUtilChains: false
evictionHard: {memory.available: "0%"}
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
