"""A lease keeps its deadline when the mount replaces an expired session."""
import time

from cluster import wait_for
from fs_timeouts import is_lost
from gate import SESSION_OPS, gated
from wire import OP

# seconds: 8
OPTIONS = None
TTL_S = 6
MARGIN_S = TTL_S / 128 + 0.006  # The mount's allowance for clock drift.


def test_slow_opening_of_a_session_does_not_shorten_a_lease():
    """The delay of the request makes the mount's new estimate of cluster time too pessimistic."""
    with gated(f"ttl={TTL_S}s,session_ttl=2s") as (m, _other, gate):
        began = time.monotonic()
        with open(m.path("job"), "xb") as f:
            gate.pause_commands(SESSION_OPS)
            wait_for(lambda: OP["session-open"] in gate.seen_ops)
            time.sleep(0.4)
            gate.pause_commands({OP["renew"]})  # The response to a renewal would correct the estimate.
            wait_for(lambda: is_lost(f.fileno()))
            held_s = time.monotonic() - began
        assert held_s >= TTL_S - MARGIN_S, held_s
