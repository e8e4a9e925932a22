package holdfast;

/** The lock did not become available within the wait limit. */
public final class LockBusyException extends HoldfastException {
    private static final long serialVersionUID = 1;

    LockBusyException(String action, String reason) {
        super("cannot " + action + ": " + reason, 0, null);
    }
}
