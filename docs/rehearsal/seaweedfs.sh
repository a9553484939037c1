# Runs SeaweedFS with ./filer.toml. Uploads stall while a new server starts, so keep the --warm-up.
# See "Rehearse a program" in partition-testing.md.
. ./gateway.sh

export WEED_ETCD_USERNAME="$ETCDCTL_USER" WEED_ETCD_PASSWORD="$ETCDCTL_PASSWORD" WEED_ETCD_TLS_CA_FILE=test-ca.pem
exec weed server -filer -ip=127.0.0.1 -master.telemetry=false -dir="$data"
