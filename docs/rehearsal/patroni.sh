# Runs Patroni with ./patroni.yml, but with one gateway and no watchdog. Run it as the user postgres.
# Patroni logs errors in the gateway's restart, and none in the partition. See "Rehearse a program" in partition-testing.md.
. ./gateway.sh

export PATRONI_ETCD3_HOSTS=127.0.0.1:23790 PATRONI_ETCD3_PROTOCOL=https PATRONI_ETCD3_CACERT=test-ca.pem \
  PATRONI_ETCD3_USERNAME="$ETCDCTL_USER" PATRONI_ETCD3_PASSWORD="$ETCDCTL_PASSWORD" PATRONI_POSTGRESQL_DATA_DIR="$data"
# This cluster has passwords, so older versions cannot list its members. Do not copy this setting into patroni.yml.
export PATRONI_ETCD3_USE_PROXIES=true
sed '/^watchdog/s/{.*/{mode: "off"}/' patroni.yml > test.yml
exec patroni test.yml
