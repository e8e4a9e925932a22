package holdfast;

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Supplies the Authorization header. */
final class Credentials {
    private final Callable<String> tokens;
    private volatile String header;
    private Future<String> pending;

    Credentials(String login, Callable<String> tokens) {
        this.tokens = tokens;
        if (login != null) {
            header = "Basic " + Base64.getEncoder().encodeToString(trim(login).getBytes(StandardCharsets.UTF_8));
        }
    }

    /** Removes the byte order mark and the final line break that a value from a secret file can have. */
    static String trim(String secret) {
        return secret.replaceAll("\\A\\uFEFF|[\\r\\n]+\\z", "");
    }

    static Credentials fromEnvironment() {
        var set = new ArrayList<>(
            List.of("HOLDFAST_BASIC_AUTH", "HOLDFAST_ACCESS_TOKEN", "HOLDFAST_ACCESS_TOKEN_FILE"));
        set.removeIf(name -> variable(name).isEmpty());
        if (set.isEmpty()) {
            return new Credentials(null, null);
        }
        if (set.size() > 1) {
            throw new IllegalArgumentException("conflicting credentials: set only one of " + String.join(" and ", set));
        }
        String value = variable(set.get(0));
        return switch (set.get(0)) {
            case "HOLDFAST_ACCESS_TOKEN" -> new Credentials(null, () -> value);
            case "HOLDFAST_ACCESS_TOKEN_FILE" -> new Credentials(null, () -> Files.readString(Path.of(value)));
            default -> {
                if (!value.contains(":")) {
                    throw new IllegalArgumentException("invalid HOLDFAST_BASIC_AUTH: expected NAME:PASSWORD");
                }
                yield new Credentials(value, null);
            }
        };
    }

    static String variable(String name) {
        return Objects.requireNonNullElse(System.getenv(name), "");
    }

    /** Discards a rejected token, and returns whether another can be requested. */
    boolean refresh() {
        if (tokens != null) {
            header = null;
        }
        return tokens != null;
    }

    /** Returns the header, or null without credentials. A supplier that hangs does not extend the timeout. */
    String header(Workers workers, long timeout) throws InterruptedException {
        String known = header;
        if (known != null || tokens == null) {
            return known;
        }
        try {
            String token = request(workers).get(timeout, TimeUnit.NANOSECONDS);
            if (token == null || !trim(token).strip().matches("[!-~]+")) {
                throw new HoldfastException("invalid access token: expected printable ASCII without spaces", 0, null);
            }
            known = "Bearer " + trim(token).strip();
            header = known;
            return known;
        } catch (ExecutionException e) {
            throw new HoldfastException("cannot get the access token: " + e.getCause()
                + ": check the token supplier or HOLDFAST_ACCESS_TOKEN_FILE", 0, e.getCause());
        } catch (TimeoutException e) {
            synchronized (this) {
                pending = null;
            }
            throw new UnavailableException("get the access token", "the token supplier did not return");
        }
    }

    private synchronized Future<String> request(Workers workers) {
        if (pending == null || pending.isDone()) {
            var task = new FutureTask<>(tokens);
            workers.run(Lane.READ, task);
            pending = task;
        }
        return pending;
    }
}
