package holdfast;

import static holdfast.Clock.now;

import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;

/** Passes a held lock from one process to another. */
final class Handover {
    private static final int UNCERTAIN_MAX = 1024;
    /** The adopter IDs of failed adoptions. Only the same ID can repeat an adoption that took effect. */
    private static final Map<String, String> UNCERTAIN = new ConcurrentHashMap<>();

    private Handover() { }

    static void detach(Hold hold, long ttl) {
        if (hold.state() != Hold.State.DETACHED) {
            hold.renewNow((name, end) -> detach(hold, name, ttl, end), () -> hold.stop(Hold.State.DETACHED));
        }
    }

    private static void detach(Hold hold, String name, long ttl, long end) {
        Fields body = hold.identify(name).put("note", hold.note).put("handover", "detach").put("adopter", hold.adopter);
        Response response = null;
        try {
            response = hold.renew("detach", body, ttl, end);
            hold.requireRenewed("detach", name, response);
        } catch (HoldfastException e) {
            if (hold.adopter != null && (response == null || response.retried || response.status < 400)) {
                hold.inDoubt = true;
                hold.markLost(name, "a detach got no response, so another process may have adopted it");
            }
            throw e;
        }
    }

    static Hold adopt(Registry registry, String name, String owner, long token, LockOptions options)
            throws InterruptedException {
        String action = "adopt \"" + Names.check(name) + "\"";
        if (owner.isEmpty() || token < 1) { // A renewal without a token would match any hold of the owner.
            throw new IllegalArgumentException(
                "cannot " + action + ": invalid owner or token: pass those of the detached lock");
        }
        registry.checkOpen(action);
        String key = token + " " + name;
        String adopter = Objects.requireNonNullElseGet(UNCERTAIN.remove(key), Names::newOwner);
        Fields body = new Fields().put("lock_id", name).put("owner_id", owner).put("token", token)
            .putSeconds("ttl", options.ttl).put("handover", "adopt").put("adopter", adopter);
        long end = now() + registry.transport.timeout;
        try {
            while (now() < end) {
                Response response = new Call(registry.transport, action, Lane.CONFIRM, end).send(Hold.PATH, body);
                if (response.isProblem("held")) {
                    throw new LockBusyException(action, response.detail());
                } else if (response.status == 409) {
                    throw new LockLostException(name, response.detail());
                } else if (!response.renews(token)) {
                    throw response.error(action);
                } else if (response.expiry() - now() >= options.ttl / 2) {
                    return new Hold(registry, owner, Map.of(name, token), options, adopter, null).start(response);
                }
            }
            throw new UnavailableException(action, Acquisition.SLOW_GRANTS);
        } catch (HoldfastException | InterruptedException | Error e) {
            if (!(e instanceof LockBusyException || e instanceof LockLostException)) {
                if (UNCERTAIN.size() >= UNCERTAIN_MAX) {
                    UNCERTAIN.clear();
                }
                UNCERTAIN.put(key, adopter);
            }
            throw e;
        }
    }
}
