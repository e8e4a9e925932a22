package holdfast;

import static holdfast.Clock.SECOND;

/** A kind of request. Each has its own limit on connections and threads, so a burst delays no other kind. */
enum Lane {
    ACQUIRE, CONFIRM, RELEASE, ABANDON, READ, RENEW_SHORT, RENEW_MEDIUM, RENEW_LONG, UNLIMITED;

    int width() {
        return this == UNLIMITED ? Integer.MAX_VALUE : 32;
    }

    /** Separates renewals by TTL, because a slow attempt for a long lease can outlast a short lease. */
    static Lane renewal(long ttl) {
        return ttl < 4 * SECOND ? RENEW_SHORT : ttl < 16 * SECOND ? RENEW_MEDIUM : RENEW_LONG;
    }
}
