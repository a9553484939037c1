# etcd3gw_test.go puts the code of docs/programs.md in front of this file, which defines "client".
# The arguments are a directory in etcd and the TTL of the lease. Each line of output is an activity, followed by
# the error if a call has failed, or by the key's version for a change.

import sys
import threading
import time
from collections.abc import Callable

PAUSE_SECONDS = 0.025

directory, lease_ttl = sys.argv[1], int(sys.argv[2])
output_lock = threading.Lock()


def report(activity: str, detail: str = "") -> None:
    with output_lock:
        print(activity, detail, flush=True)


def repeat(activity: str, call: Callable[[], object]) -> None:
    while True:
        try:
            call()
            report(activity)
        except Exception as error:
            report(activity, repr((error, getattr(error, "detail_text", ""))))
        time.sleep(PAUSE_SECONDS)


events, _ = client.watch(directory + "/fed")
lease = client.lease(lease_ttl)
client.put(directory + "/leased", "", lease=lease)
for activity, call in {
    "read": lambda: client.get(directory + "/written"),
    "write": lambda: client.put(directory + "/written", ""),
    "renewal": lease.refresh,  # It returns -1 for an expired lease, which the test finds by the leased key.
}.items():
    threading.Thread(target=repeat, args=(activity, call)).start()
for event in events:
    report("change", event["kv"]["version"])
