package holdfast;

/** A held lock. Pass its fencing token to the protected resource, because a paused process can miss a loss. */
public final class HeldLock extends Lease {
    HeldLock(Hold hold) {
        super(hold);
    }

    /** Returns the name of the lock. */
    public String name() {
        return hold.names.get(0);
    }

    /** Returns the fencing token, which increases with every grant. */
    public long token() {
        return hold.tokens.get(name());
    }

    /** Returns the name, the fencing token, the owner ID and the state. */
    @Override
    public String toString() {
        return "HeldLock[name=" + name() + ", token=" + token() + ", owner=" + owner() + ", " + hold.state() + "]";
    }
}
