# The other scripts read this one. It starts a gateway with TLS for the cluster of "partition exec --tls --auth", and
# sets $data to a new directory. If RESTART_AFTER is a number of seconds, the gateway restarts once at that time.
# It advertises its URL, so that it also serves a program that follows the member list.

# "openssl req -x509" marks a certificate as a CA's, which rustls rejects in a server. So it makes only the first.
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test-ca -keyout test-ca.key -out test-ca.pem 2>/dev/null
echo subjectAltName=IP:127.0.0.1,DNS:localhost > test.ext
openssl req -newkey rsa:2048 -nodes -subj /CN=localhost -keyout test.key 2>/dev/null |
  openssl x509 -req -CA test-ca.pem -CAkey test-ca.key -CAcreateserial -extfile test.ext -out test.pem 2>/dev/null

set -- quorumshim gateway --grpc --endpoints "$ETCDCTL_ENDPOINTS" --cert-file test.pem --key-file test.key \
  --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" --lend-certificate \
  --user "$ETCDCTL_USER" --password "$ETCDCTL_PASSWORD" --advertise-client-url https://127.0.0.1:23790
(timeout --foreground "${RESTART_AFTER:-0}" "$@"; exec "$@") &
until openssl s_client -connect 127.0.0.1:23790 </dev/null >/dev/null 2>&1; do
  sleep 1
done

data=$(mktemp -d -p "$PWD")
