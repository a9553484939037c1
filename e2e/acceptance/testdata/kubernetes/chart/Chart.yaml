# This stands in for bitnami's chart, which only a registry has. It renders what bitnami-values.yaml sets, and nothing else.
apiVersion: v2
name: etcd
version: 0.0.0
