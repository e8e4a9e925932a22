package holdfast;

/** No gateway completed the request in time. The state of the lock is unknown. */
public final class UnavailableException extends HoldfastException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with this message, for example in a test of an application. */
    public UnavailableException(String message) {
        super(message);
    }

    /** Creates an exception for an action such as {@code acquire "report"}, and the error of its last attempt. */
    public UnavailableException(String action, String reason) {
        super("cannot " + action + ": no gateway completed the request in time (last error: " + reason + ")", 0, null);
    }
}
