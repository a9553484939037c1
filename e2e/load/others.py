# The workload for python3-etcd3, JSON over HTTP and etcdctl. others.go describes it.
import http.client, itertools, json, os, subprocess, sys, threading, time
from base64 import b64decode, b64encode
from datetime import datetime, timezone

client, endpoints = sys.argv[1], sys.argv[2:]
printing = threading.Lock()
now = lambda: datetime.now(timezone.utc).isoformat()


def record(worker, what, begin=None, **more):
    with printing:
        print(json.dumps({"w": worker, "k": what, "b": begin or now(), "e": now(), **more}), flush=True)


class Python:
    def __init__(self, i, timeout=5):
        import etcd3
        host, port = endpoints[i % len(endpoints)].split(":")
        self.etcd = etcd3.client(host, int(port), timeout=timeout)

    def get(self):
        self.etcd.get("/")

    def watch(self, since, prefix="/beat/"):  # The watch exists when this returns.
        return ((e.mod_revision, e.key, e.value) for e in self.etcd.watch_prefix(prefix, start_revision=since)[0])


def events(answer):
    answer = {key.lower(): value for key, value in answer.items()}
    for kv in (e["kv"] for e in answer.get("events") or []):
        yield int(kv["mod_revision"]), b64decode(kv["key"]), b64decode(kv["value"])


class HTTP:
    def __init__(self, i):
        self.connection = http.client.HTTPConnection(endpoints[i % len(endpoints)], timeout=5)

    def call(self, path, body):
        self.connection.request("POST", path, json.dumps(body))
        return self.connection.getresponse()

    def get(self):
        self.call("/v3/kv/range", {"key": b64encode(b"/").decode()}).read()

    def watch(self, since):
        beats = {"key": b64encode(b"/beat/").decode(), "range_end": b64encode(b"/beat0").decode()}
        self.connection.timeout = None
        for line in self.call("/v3/watch", {"create_request": {**beats, "start_revision": since or 0}}):
            yield from events(json.loads(line)["result"])


class Etcdctl:
    def __init__(self, i):
        self.command = ["etcdctl", "--endpoints", ",".join(endpoints)]

    def get(self):
        subprocess.run(self.command + ["get", "/"], check=True, capture_output=True)

    def watch(self, since):  # a script knows no revision to go on from
        for line in subprocess.Popen(self.command + ["watch", "--prefix", "/beat/", "-w", "json"], stdout=subprocess.PIPE).stdout:
            yield from events(json.loads(line))


kind = {"python3-etcd3": Python, "JSON over HTTP": HTTP, "etcdctl": Etcdctl}[client]


def spawn(function, *args):
    threading.Thread(target=function, args=args, daemon=True).start()


def repeat(worker, what, call, pause):
    while True:
        begin, more = now(), {}
        try:
            call()
        except Exception as e:
            more = {"err": repr(e)}
        record(worker, what, begin, **more)
        time.sleep(pause)


def follow(worker, watch):
    """Records the events of a watch until it ends. Returns the revision after the last one, or None."""
    since = None
    try:
        for rev, key, value in watch:
            since = rev + 1
            record(worker, "event", key=key.decode(), v=value.decode(), rev=rev)
    except Exception as e:
        record(worker, "event", err=repr(e))
    return since


def keep_reading(i):
    working = None

    def get():
        nonlocal working
        c, working = working or kind(i), None  # A failure discards the client.
        c.get()
        working = c

    repeat(f"get {i}", "get", get, 1 if client == "etcdctl" else 0.3)  # that is a process each time


def keep_watching(i):
    def watch(since):  # As a generator, it leaves a failure to connect to follow.
        yield from kind(i).watch(since)

    since = None
    while True:
        since = follow(f"watch {i}", watch(since)) or since
        time.sleep(0.1)


def renew(lease):
    """Renews once. python3-etcd3 opens a stream for each renewal, half-closes it, and reads to its end."""
    ttls = [response.TTL for response in lease.refresh()]
    if len(ttls) != 1 or ttls[0] <= 0:
        raise RuntimeError(f"the renewal was answered with the TTLs {ttls}")


def start_readers():
    for i in range(3):
        spawn(keep_reading, i)
    for i in range(8):
        spawn(keep_watching, i)


def start_writer(lease_ttl):
    c, puts = Python(0, timeout=None), itertools.count(1)
    for prefix in "busy", "quiet":
        spawn(follow, prefix, c.watch(None, prefix))
    lease = c.etcd.lease(lease_ttl)
    c.etcd.put("leased", "", lease=lease)
    spawn(repeat, "lease", "renewed", lambda: renew(lease), lease_ttl / 3)
    spawn(repeat, "put", "put", lambda: c.etcd.put("busy", str(next(puts))), 0.02)
    spawn(repeat, "get", "get", lambda: c.etcd.get("busy"), 0.02)


if "WRITER_LEASE_TTL" in os.environ:
    start_writer(int(os.environ["WRITER_LEASE_TTL"]))
else:
    start_readers()
sys.stdin.read()
record("client", "closed")
