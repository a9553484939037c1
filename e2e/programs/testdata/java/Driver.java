import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;
import io.grpc.stub.StreamObserver;
import java.nio.charset.StandardCharsets;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/** Uses jetcd as a test tells it to. driver_test.go describes the commands and the output. */
record Driver(Client client) {
    private static final long CALL_TIMEOUT_SECONDS = 5;
    /** A waiter's lease outlasts the test without renewals. */
    private static final long WAITER_TTL_SECONDS = 600;
    private static final Executor AFTER_PAUSE = CompletableFuture.delayedExecutor(100, TimeUnit.MILLISECONDS);
    private static final Executor AFTER_LONG_SILENCE = CompletableFuture.delayedExecutor(10, TimeUnit.SECONDS);

    public static void main(String[] args) throws Exception {
        Driver driver = new Driver(Etcd.connect(args[0], args[1], args[2].split(",")));
        driver.client.getKVClient().get(bytes("login")).join(); // jetcd logs in with its first call.
        System.out.println("ready");
        Scanner commands = new Scanner(System.in);
        while (commands.hasNext()) {
            driver.start(commands.next(), commands.next());
        }
    }

    private void start(String command, String argument) {
        ByteSequence key = bytes(argument);
        switch (command) {
            case "read" -> repeat("read", () -> client.getKVClient().get(key));
            case "write" -> repeat("write", () -> client.getKVClient().put(key, key));
            case "renew" -> renew(grant(Long.parseLong(argument)));
            case "watch" -> watch(key, 0, false);
            case "watch-history" -> watch(key, 1, false);
            case "watch-with-leader" -> watch(key, 0, true);
            case "watch-plain" -> watchPlain(key);
            case "observe" -> observe(key);
            case "lock" -> report("turn", lockAndUnlock(key));
            case "campaign" -> report("turn", campaignAndResign(key));
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
    }

    private long grant(long ttl) {
        return client.getLeaseClient().grant(ttl).join().getID();
    }

    private void renew(long lease) {
        client.getLeaseClient().keepAlive(lease, new StreamObserver<>() {
            @Override public void onNext(LeaseKeepAliveResponse response) { succeed("renewal"); }
            @Override public void onError(Throwable error) { fail("renewal", error); }
            @Override public void onCompleted() { fail("renewal", "the lease has expired"); }
        });
    }

    /** jetcd resumes a watch after most errors. When it completes one instead, this watches again from the present. */
    private void watch(ByteSequence key, long revision, boolean requireLeader) {
        WatchOption option = WatchOption.builder().withRevision(revision).withRequireLeader(requireLeader).withCreateNotify(true).build();
        AtomicBoolean isAnswered = new AtomicBoolean();
        Watch.Watcher watcher = client.getWatchClient().watch(key, option, new Watch.Listener() {
            @Override public void onNext(WatchResponse response) {
                boolean isFirst = !isAnswered.getAndSet(true);
                if (isFirst || response.isCreatedNotify()) {
                    System.out.println("created");
                }
                printEvents(response);
            }

            @Override public void onError(Throwable error) { fail("change", error); }

            @Override public void onCompleted() {
                System.out.println("completed");
                watch(key, 0, requireLeader);
            }
        });
        // jetcd 0.7.7 sends the request before it listens, so on a busy machine it can drop the notice of the creation.
        // The answer to a progress request then shows that the watch exists.
        AFTER_LONG_SILENCE.execute(() -> {
            if (!isAnswered.get()) {
                watcher.requestProgress();
            }
        });
    }

    /** This uses no options, because jetcd 0.7.3 lacks those of the other watches. */
    private void watchPlain(ByteSequence key) {
        client.getWatchClient().watch(key, Watch.listener(Driver::printEvents));
    }

    private static void printEvents(WatchResponse response) {
        response.getEvents().forEach(event -> System.out.println("event " + event.getKeyValue().getVersion()));
    }

    private void observe(ByteSequence election) {
        client.getElectionClient().observe(election, new Election.Listener() {
            @Override public void onNext(LeaderResponse response) { succeed("observation"); }
            @Override public void onError(Throwable error) { fail("observation", error); }
            @Override public void onCompleted() { fail("observation", "the stream has ended without an error"); }
        });
    }

    private CompletableFuture<?> lockAndUnlock(ByteSequence name) {
        return client.getLockClient().lock(name, grant(WAITER_TTL_SECONDS))
            .thenCompose(held -> client.getLockClient().unlock(held.getKey()));
    }

    private CompletableFuture<?> campaignAndResign(ByteSequence name) {
        return client.getElectionClient().campaign(name, grant(WAITER_TTL_SECONDS), name)
            .thenCompose(won -> client.getElectionClient().resign(won.getLeader()));
    }

    private static void repeat(String activity, Supplier<CompletableFuture<?>> call) {
        report(activity, call.get().orTimeout(CALL_TIMEOUT_SECONDS, TimeUnit.SECONDS))
            .whenCompleteAsync((response, error) -> repeat(activity, call), AFTER_PAUSE);
    }

    private static CompletableFuture<?> report(String activity, CompletableFuture<?> call) {
        return call.whenComplete((response, error) -> {
            if (error == null) {
                succeed(activity);
            } else {
                fail(activity, error);
            }
        });
    }

    private static void succeed(String activity) {
        System.out.println("ok " + activity);
    }

    private static void fail(String activity, Object reason) {
        System.out.println("failed " + activity + " " + reason.toString().replace('\n', ' '));
    }

    private static ByteSequence bytes(String text) {
        return ByteSequence.from(text, StandardCharsets.UTF_8);
    }
}
