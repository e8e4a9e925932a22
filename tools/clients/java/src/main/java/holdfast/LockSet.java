package holdfast;

import java.util.Map;

/** Locks that are held together. If one is lost, the set is lost, and the others are no longer renewed. */
public final class LockSet extends Lease {
    LockSet(Hold hold) {
        super(hold);
    }

    /** Returns the fencing token of each name, in the order of the request. */
    public Map<String, Long> tokens() {
        return hold.tokens;
    }

    /** Returns the names with their fencing tokens, the owner ID and the state. */
    @Override
    public String toString() {
        return "LockSet[tokens=" + tokens() + ", owner=" + owner() + ", " + hold.state() + "]";
    }
}
