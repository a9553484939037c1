# Runs three etcd members with TLS and passwords, and a shim beside each, on 127.0.0.1 to 127.0.0.3 of a Linux host.
# It needs openssl, etcd, etcdctl and quorumshim in the PATH. Run it in an empty directory:
#
#   sh secure-cluster.sh            runs until you press Ctrl-C; in another shell, ". ./root.env" logs etcdctl in as root
#   sh secure-cluster.sh COMMAND    runs the command with those variables, and then stops
#
# With CLIENT_CERTS=true, etcd also requires client certificates. The directory gets the CA (ca.pem and ca.key), a client
# certificate (ops.pem and ops.key), the passwords and the logs.
set -eu
started=
trap 'kill $started 2>/dev/null; wait' EXIT
trap 'exit 130' INT TERM

newkey="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
openssl req -x509 $newkey -subj /CN=ca -keyout ca.key -out ca.pem 2>openssl.log
# issue NAME ADDRESSES writes NAME.pem and NAME.key.
issue() {
  printf 'extendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=%s\n' "$2" > "$1.ext"
  openssl req $newkey -subj "/CN=$1" -keyout "$1.key" 2>>openssl.log |
    openssl x509 -req -CA ca.pem -CAkey ca.key -CAcreateserial -extfile "$1.ext" -out "$1.pem" 2>>openssl.log
}
issue ops DNS:ops

client_certs=
[ "${CLIENT_CERTS:-}" != true ] || client_certs=", trusted-ca-file: ca.pem, client-cert-auth: true"
for i in 1 2 3; do
  issue m$i IP:127.0.0.$i,IP:127.0.0.1 # Clients of a local TCP relay dial 127.0.0.1.
  cat > m$i.yaml <<EOF
name: m$i
data-dir: m$i.data
enable-grpc-gateway: true # Without this line, etcd 3.4 serves no JSON.
listen-client-urls: https://127.0.0.$i:2379
advertise-client-urls: https://127.0.0.$i:2379
listen-peer-urls: http://127.0.0.$i:2380
initial-advertise-peer-urls: http://127.0.0.$i:2380
initial-cluster: m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
client-transport-security: {cert-file: m$i.pem, key-file: m$i.key$client_certs}
EOF
  etcd --config-file m$i.yaml 2> m$i.log &
  started="$started $!"
done

echo "export ETCDCTL_ENDPOINTS=https://127.0.0.1:2379,https://127.0.0.2:2379,https://127.0.0.3:2379 ETCDCTL_CACERT=ca.pem" > root.env
[ -z "$client_certs" ] || echo "export ETCDCTL_CERT=ops.pem ETCDCTL_KEY=ops.key" >> root.env
. ./root.env
if ! etcdctl --dial-timeout 30s --command-timeout 30s endpoint health; then
  echo "etcd has not started: see m1.log, m2.log and m3.log" >&2
  exit 1
fi
for user in root shim; do
  (umask 077; openssl rand -hex 16 > $user.password)
  etcdctl user add $user --interactive=false < $user.password
done
etcdctl user grant-role root root
etcdctl auth enable
echo 'export ETCDCTL_USER="root:$(cat root.password)"' >> root.env
. ./root.env

for i in 1 2 3; do
  quorumshim serve --etcd-config m$i.yaml --cacert ca.pem --user shim --password-file shim.password 2> shim$i.log &
  started="$started $!"
done
sleep 3
quorumshim status
if [ $# = 0 ]; then wait; else "$@"; fi
