package holdfast;

/** The lock did not become available within the wait limit. */
public final class LockBusyException extends HoldfastException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with this message, for example in a test of an application. */
    public LockBusyException(String message) {
        super(message);
    }

    /** Creates an exception for an action such as {@code acquire "report"}, and the reason why it failed. */
    public LockBusyException(String action, String reason) {
        super("cannot " + action + ": " + reason, 0, null);
    }
}
