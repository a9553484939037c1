"""The workload of gateway_clients_test.go for python3-etcd3, with its default settings.

That file describes the lines that it prints.
"""

import sys
import threading
import time
from collections.abc import Callable

import etcd3
from etcd3.watch import WatchResponse

PAUSE_SECONDS = 0.02

output_lock = threading.Lock()


def report(kind: str, detail: str = "") -> None:
    with output_lock:
        print(time.time_ns() // 1_000_000, kind, detail.replace("\n", " "), flush=True)


def repeat(kind: str, call: Callable[[], object], pause: float) -> None:
    while True:
        try:
            call()
            report(kind)
        except Exception as error:
            report("failed", f"{kind}: {error!r}")
        time.sleep(pause)


def watch(client: etcd3.Etcd3Client, prefix: str) -> None:
    def on_response(response: WatchResponse | Exception) -> None:
        if isinstance(response, Exception):
            report("failed", f"{prefix} watch: {response!r}")
            return
        for event in response.events:
            report(prefix, str(event.version))

    client.add_watch_prefix_callback(prefix, on_response)


def renew(lease: etcd3.Lease) -> None:
    """Renews once. This client opens a stream for each renewal, half-closes it, and reads to its end."""
    ttls = [response.TTL for response in lease.refresh()]
    if len(ttls) != 1 or ttls[0] <= 0:
        raise RuntimeError(f"the renewal was answered with the TTLs {ttls}")


def main() -> None:
    host, port = sys.argv[1].rsplit(":", 1)
    lease_ttl = int(sys.argv[2])
    client = etcd3.client(host=host, port=int(port))
    watch(client, "busy")
    watch(client, "quiet")
    lease = client.lease(lease_ttl)
    client.put("leased", "", lease=lease)
    threading.Thread(target=repeat, args=("renewed", lambda: renew(lease), lease_ttl / 3)).start()
    threading.Thread(target=repeat, args=("get", lambda: client.get("busy"), PAUSE_SECONDS)).start()
    repeat("put", lambda: client.put("busy", ""), PAUSE_SECONDS)


main()
