package holdfast;

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;

/** Reads the state of locks. */
final class Reads {
    /** Makes a GET request. */
    interface Getter<E extends Exception> {
        Response get(String path) throws E, InterruptedException;
    }

    private Reads() { }

    static String escape(String text) {
        return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20");
    }

    /** Leaves the slashes of a name unencoded, because some proxies reject %2F. */
    static String lockPath(String name) {
        if (Names.check(name).isEmpty()) { // The path would be that of the listing.
            throw new IllegalArgumentException("invalid lock name: it must not be empty");
        }
        // A proxy would normalize a path with these segments to that of another lock.
        boolean normal = Collections.disjoint(List.of(name.split("/", -1)), List.of("", ".", ".."));
        return "/locks/" + (normal ? escape(name).replace("%2F", "/") : escape(name));
    }

    static String listPath(String prefix, int limit) {
        return "/locks?prefix=" + escape(prefix) + "&limit=" + limit;
    }

    static <E extends Exception> Optional<LockInfo> lock(Getter<E> getter, String name, boolean details)
            throws E, InterruptedException {
        String path = lockPath(name);
        if (name.endsWith("/events")) { // The path would be that of an event stream.
            path = path.replaceFirst("/events$", "%2Fevents");
        }
        Response response = getter.get(path);
        if (response.isProblem("free")) {
            return Optional.empty();
        }
        if (response.status != 200 || response.number("version") == 0) {
            throw response.error("read \"" + name + "\"");
        }
        return info(response, details);
    }

    static <E extends Exception> Map<String, LockInfo> prefix(Getter<E> getter, String prefix)
            throws E, InterruptedException {
        var locks = new HashMap<String, LockInfo>();
        String cursor = "";
        do {
            Response page = getter.get(listPath(prefix, 1000) + (cursor.isEmpty() ? "" : "&cursor=" + escape(cursor)));
            if (!page.has("locks")) {
                throw page.error("list \"" + prefix + "\"");
            }
            for (Fields fields : page.objects("locks")) {
                String name = fields.text("lock_id");
                // A listing has only the first holder. It escapes invalid UTF-8, and a read does not find such a name.
                Optional<LockInfo> read = fields.number("n_holds") > 1 ? lock(getter, name, false) : Optional.empty();
                read.or(() -> info(fields, false)).ifPresent(info -> locks.put(name, info));
            }
            cursor = page.text("cursor");
        } while (!cursor.isEmpty());
        return locks;
    }

    /** Omits broken holds, which only keep the lock from moving until their holders have stopped. */
    private static Optional<LockInfo> info(Fields lock, boolean details) {
        var holds = new ArrayList<Fields>(lock.array("holds").isEmpty() ? List.of(lock) : lock.objects("holds"));
        holds.removeIf(hold -> hold.flag("stopping"));
        if (holds.isEmpty()) {
            return Optional.empty();
        }
        var holders = new ArrayList<LockInfo.Holder>();
        for (Fields hold : holds) {
            holders.add(new LockInfo.Holder(hold.text("owner_id"), hold.number("version"),
                hold.text("mode").equals("shared"), hold.text("note"), limit(hold)));
        }
        String expiry = details ? holds.get(0).text("expires_at") : "";
        return Optional.of(new LockInfo(lock.text("lock_id"), List.copyOf(holders), limit(lock),
            expiry.isEmpty() ? Optional.empty() : Optional.of(Instant.parse(expiry)),
            details ? (int) lock.number("waiters") : 0));
    }

    private static OptionalInt limit(Fields fields) {
        return fields.number("limit") > 0 ? OptionalInt.of((int) fields.number("limit")) : OptionalInt.empty();
    }
}
