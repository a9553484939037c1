# Runs RabbitMQ with ./rabbitmq.conf. Put the directory sbin of its installation first in your PATH.
# Each successful check logs a harmless [error] line. See "Rehearse a program" in partition-testing.md.
. ./gateway.sh

sed "s|/etc/rabbitmq/ca.pem|$PWD/test-ca.pem|" rabbitmq.conf > test.conf
printf 'cluster_formation.etcd.%s = %s\n' username "$ETCDCTL_USER" password "$ETCDCTL_PASSWORD" >> test.conf
echo '[rabbitmq_peer_discovery_etcd].' > "$data/plugins"
export RABBITMQ_CONFIG_FILE="$PWD/test.conf" RABBITMQ_ENABLED_PLUGINS_FILE="$data/plugins" \
  RABBITMQ_MNESIA_BASE="$data" RABBITMQ_LOG_BASE="$data" RABBITMQ_LOGS=-
epmd -address 127.0.0.1 &
exec rabbitmq-server
