package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.SECOND;
import static holdfast.Clock.now;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;

/**
 * A client of one Holdfast cluster. It is thread-safe, uses no proxy and follows no redirects.
 *
 * <pre>{@code
 * try (var client = HoldfastClient.create(); var lock = client.lock("jobs/nightly")) {
 *     work(lock.token());
 * }
 * }</pre>
 *
 * <p>A request throws {@link UnavailableException} in an outage, and {@link HoldfastException} if it is rejected.
 */
public final class HoldfastClient implements AutoCloseable {
    final Map<Map.Entry<Thread, String>, FencedLock.Entry> entries = new ConcurrentHashMap<>();
    final Registry registry;

    private HoldfastClient(Transport transport) {
        registry = new Registry(transport);
    }

    /** Returns a client that is configured by the environment, as {@link Builder} describes. */
    public static HoldfastClient create() {
        return builder().build();
    }

    /** Returns a builder, whose settings take precedence over the environment. */
    public static Builder builder() {
        return new Builder();
    }

    /**
     * Returns one path component for any string, as in {@code "pages/" + key(url)}. Different strings give different
     * results, which are the same in every client and have no special meaning on a mount.
     */
    public static String key(String text) {
        return Names.key(text);
    }

    /** Acquires an exclusive lock without waiting. See {@link #lock(String, LockOptions)}. */
    public HeldLock lock(String name) throws InterruptedException {
        return lock(name, LockOptions.defaults());
    }

    /**
     * Acquires a lock. Each call is a new owner; {@link #asLock(String)} returns a reentrant lock.
     *
     * @throws LockBusyException if the lock does not become available within the wait limit
     * @throws InterruptedException if the thread is interrupted; it leaves the queue, and a racing grant is released
     */
    public HeldLock lock(String name, LockOptions options) throws InterruptedException {
        if (options.period != null) {
            return options.period.acquire(this, name, options);
        }
        return new HeldLock(new Acquisition(registry, Acquisition.ONE, List.of(name), 1, options).run());
    }

    /** Like {@link #lock(String, LockOptions)}, but returns empty if the lock is busy. An outage still throws. */
    public Optional<HeldLock> tryLock(String name, LockOptions options) throws InterruptedException {
        try {
            return Optional.of(lock(name, options));
        } catch (LockBusyException e) {
            return Optional.empty();
        }
    }

    /** Acquires up to 16 locks, all or none. The order of the names cannot cause a deadlock. */
    public LockSet lockAll(List<String> names, LockOptions options) throws InterruptedException {
        options.requireNoPeriod("lockAll");
        return new LockSet(new Acquisition(registry, Acquisition.ALL, names, names.size(), options).run());
    }

    /** Acquires one free lock of a pool of up to 64. {@link HeldLock#name} tells which. */
    public HeldLock lockAny(List<String> names, LockOptions options) throws InterruptedException {
        return new HeldLock(lockAny(names, 1, options).hold);
    }

    /** Acquires {@code count} locks (at most 16) of a pool, all or none. It holds none while it waits. */
    public LockSet lockAny(List<String> names, int count, LockOptions options) throws InterruptedException {
        if (count < 1 || count > names.size()) {
            throw new IllegalArgumentException(
                "cannot acquire " + count + " of " + names + ": the count must be from 1 to the number of names");
        }
        options.requireNoPeriod("lockAny");
        return new LockSet(new Acquisition(registry, Acquisition.ANY, names, count, options).run());
    }

    /** Returns an exclusive, reentrant {@link java.util.concurrent.locks.Lock}. This sends no request. */
    public FencedLock asLock(String name) {
        return asLock(name, LockOptions.defaults());
    }

    /** Like {@link #asLock(String)}, with any options except a wait limit and a period. */
    public FencedLock asLock(String name, LockOptions options) {
        options.requireNoPeriod("asLock");
        return new FencedLock(this, name, options);
    }

    /**
     * Runs a scheduled job on one of several hosts. Set {@link LockOptions#atLeast(Duration)} to more than the spread
     * of the hosts' start times, and less than the job's period. Set {@link LockOptions#every(Duration)} to that
     * period, or a host that was paused repeats the run. The history records an exception as a failure.
     *
     * @return true after the job has run, or false if another client holds the lock
     * @throws LockLostException if the lock was lost while the job ran
     */
    public <E extends Exception> boolean runOnce(String name, LockOptions options, Job<E> job)
            throws E, InterruptedException {
        Objects.requireNonNull(job, "job");
        if (options.atLeast == 0 || options.wait > 0 || options.shared || options.limit > 0) {
            throw new IllegalArgumentException("cannot run \"" + name
                + "\" once: set atLeast (100 ms to 30 days), and none of waitFor, shared and limit");
        }
        HeldLock lock = tryLock(name, options).orElse(null);
        if (lock == null) {
            return false;
        }
        lock.release.deferResult();
        try {
            job.run(lock);
        } catch (Exception | Error failure) {
            try {
                lock.release.finishJob(true);
            } catch (RuntimeException e) {
                failure.addSuppressed(e);
            }
            throw failure;
        }
        lock.release.finishJob(false);
        return true;
    }

    /** Calls {@link #adopt(String, String, long, Duration)} with a TTL of 30 seconds. */
    public HeldLock adopt(String name, String owner, long token) throws InterruptedException {
        return new HeldLock(Handover.adopt(registry, name, owner, token, LockOptions.defaults()));
    }

    /**
     * Takes over a lock that a client with the same gateway user has detached. The token stays the same. A call that
     * fails does not release the lock, and this process can repeat it.
     *
     * @throws LockLostException if the owner does not hold the lock with that token
     * @throws LockBusyException if another call has adopted the lock and not detached it
     */
    public HeldLock adopt(String name, String owner, long token, Duration ttl) throws InterruptedException {
        return new HeldLock(Handover.adopt(registry, name, owner, token, LockOptions.defaults().ttl(ttl)));
    }

    /** Reads the holders, expiry and number of waiters of a lock. Returns empty if it has no holder. */
    public Optional<LockInfo> get(String name) throws InterruptedException {
        var call = new Call(registry.transport, "read \"" + name + "\"", Lane.READ, now() + registry.transport.timeout);
        return Reads.lock(path -> call.send(path, null), name, true);
    }

    /** Starts to watch one lock. */
    public Watch watch(String name) {
        return new Watch(registry, name, false);
    }

    /** Starts to watch all locks whose names start with the prefix. */
    public Watch watchPrefix(String prefix) {
        return new Watch(registry, prefix, true);
    }

    /**
     * Closes the watches and connections, and stops the client's threads. Waiting and later calls throw
     * {@link IllegalStateException}. A lock that is still held is reported as lost and left to expire, because the
     * work that it protects may still be running. A release that is in flight, or that another thread begins within
     * 250 ms, has up to 5 seconds to finish first.
     */
    @Override
    public void close() {
        registry.close();
    }

    /** Returns the gateways' URLs, and whether the client is closed. It never includes credentials. */
    @Override
    public String toString() {
        List<String> urls = registry.transport.gateways.stream().map(gateway -> gateway.url).toList();
        return "HoldfastClient[url=" + String.join(",", urls) + (registry.transport.closing ? ", closed]" : "]");
    }

    /** The work of {@link #runOnce}, which may throw {@code E}. */
    @FunctionalInterface
    public interface Job<E extends Exception> {
        /** Does the work while the lock is held. */
        void run(HeldLock lock) throws E;
    }

    /**
     * Configures a client. By default, the credentials come from one of {@code HOLDFAST_BASIC_AUTH} (NAME:PASSWORD),
     * {@code HOLDFAST_ACCESS_TOKEN} and {@code HOLDFAST_ACCESS_TOKEN_FILE}, which is read again after a rejection.
     */
    public static final class Builder {
        private String urls = Credentials.variable("HOLDFAST_URL");
        private Path caFile;
        private String login;
        private Callable<String> tokens;
        private long timeout = 15 * SECOND;

        private Builder() { }

        /** Sets a gateway URL, or several separated by commas. The default is {@code HOLDFAST_URL}. */
        public Builder url(String url) {
            urls = Objects.requireNonNull(url, "url");
            return this;
        }

        /** Trusts only this PEM file, and reloads it if verification fails. The default is {@code HOLDFAST_CA_FILE}. */
        public Builder caFile(Path file) {
            caFile = Objects.requireNonNull(file, "file");
            return this;
        }

        /** Selects basic authentication. A final line break in either value, as from a secret file, is ignored. */
        public Builder basicAuth(String username, String password) {
            login = Credentials.trim(Objects.requireNonNull(username, "username")) + ":"
                + Credentials.trim(Objects.requireNonNull(password, "password"));
            return this;
        }

        /** Sets a bearer token. */
        public Builder token(String token) {
            Objects.requireNonNull(token, "token");
            return tokenSupplier(() -> token);
        }

        /** Sets a source of bearer tokens. A client thread calls it before the first request and after a rejection. */
        public Builder tokenSupplier(Callable<String> supplier) {
            tokens = Objects.requireNonNull(supplier, "supplier");
            return this;
        }

        /** Sets how long a call without a wait limit retries in an outage. The default is 15 seconds. */
        public Builder timeout(Duration duration) {
            timeout = Clock.nanos("timeout", duration, MILLISECOND);
            return this;
        }

        /** Returns a client without connecting, or throws {@link IllegalArgumentException} for an invalid setting. */
        public HoldfastClient build() {
            if (login != null && tokens != null) {
                throw new IllegalArgumentException("conflicting credentials: set either a token or basicAuth");
            }
            var credentials = login == null && tokens == null ? Credentials.fromEnvironment()
                : new Credentials(login, tokens);
            String variable = Credentials.variable("HOLDFAST_CA_FILE");
            var trust = new Trust(caFile != null || variable.isEmpty() ? caFile : Path.of(variable));
            return new HoldfastClient(new Transport(urls, credentials, trust, timeout));
        }

        /** Returns the settings, without credentials. */
        @Override
        public String toString() {
            // The URL is not validated yet, so it can contain a password or a token.
            return "HoldfastClient.Builder[url=" + (urls.matches("[^@?#]*") ? urls : "(invalid)")
                + (caFile == null ? "" : ", caFile=" + caFile) + ", timeout=" + Duration.ofNanos(timeout) + "]";
        }
    }
}
