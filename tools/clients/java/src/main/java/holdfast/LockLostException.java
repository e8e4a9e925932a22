package holdfast;

/** The lock was broken, or its renewal was denied or too late, so another client may hold it. */
public final class LockLostException extends HoldfastException {
    private static final long serialVersionUID = 1;

    LockLostException(String name, String reason) {
        super("lost lock \"" + name + "\": " + reason, 0, null);
    }
}
