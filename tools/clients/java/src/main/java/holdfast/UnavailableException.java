package holdfast;

/** No gateway completed the request in time. The state of the lock is unknown. */
public final class UnavailableException extends HoldfastException {
    private static final long serialVersionUID = 1;

    UnavailableException(String action, String reason) {
        super("cannot " + action + ": no gateway completed the request in time (last error: " + reason + ")", 0, null);
    }
}
