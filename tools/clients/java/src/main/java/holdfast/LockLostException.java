package holdfast;

/** The lock was broken, or its renewal was denied or too late, so another client may hold it. */
public final class LockLostException extends HoldfastException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with this message, for example in a test of an application. */
    public LockLostException(String message) {
        super(message);
    }

    /** Creates an exception for the lock {@code name}, and the reason why it is lost. */
    public LockLostException(String name, String reason) {
        super("lost lock \"" + name + "\": " + reason, 0, null);
    }
}
