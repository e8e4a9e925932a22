package holdfast;

/** A failed operation. Subclasses identify a busy lock, a lost lock and an outage. */
public class HoldfastException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The HTTP status, or 0. */
    private final int status;

    /** Creates an exception without an HTTP status. */
    public HoldfastException(String message) {
        super(message);
        status = 0;
    }

    /** Creates an exception with a cause, and without an HTTP status. */
    public HoldfastException(String message, Throwable cause) {
        this(message, 0, cause);
    }

    /** Creates an exception with an HTTP status, which may be 0, and a cause, which may be null. */
    public HoldfastException(String message, int status, Throwable cause) {
        super(message, cause);
        this.status = status;
    }

    /** Returns the HTTP status with which a gateway rejected the request, such as 400, 401 or 403, or else 0. */
    public int status() {
        return status;
    }
}
