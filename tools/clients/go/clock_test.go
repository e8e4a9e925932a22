package holdfast

import (
	"testing"
	"time"
)

func TestClockIncludesSuspend(t *testing.T) {
	// Each reading has the monotonic clock, the wall clock, the uptime and the expected result, in seconds.
	for name, readings := range map[string][][4]time.Duration{
		"the wall clock reveals a suspend":       {{1, 1, 0, 1}, {2, 62, 0, 62}, {3, 63, 0, 63}},
		"a backward step hides no later suspend": {{1, -999, 0, 1}, {2, -938, 0, 62}},
		"the uptime reveals a suspend":           {{1, 1, 101, 101}, {2, 62, 162, 162}},
		"the uptime overrides the wall clock":    {{1, 1, 101, 101}, {2, 500, 102, 102}, {3, 900, 0, 103}},
	} {
		var c suspendClock
		for i, r := range readings {
			if got := c.read(r[0]*time.Second, r[1]*time.Second, r[2]*time.Second); got != r[3]*time.Second {
				t.Errorf("%s: reading %d is %v, expected %v", name, i, got, r[3]*time.Second)
			}
		}
	}
}

func TestUptimeIsReadAfterSuspendAndPeriodically(t *testing.T) {
	var c suspendClock
	for i, r := range []struct {
		monotonicMs, wallMs time.Duration
		expected            bool
	}{{1, 1, true}, {2, 2, false}, {3, 5003, true}, {4, 5004, false}, {5, 5, true}, {100, 100, true}} {
		if got := c.needsUptime(r.monotonicMs*time.Millisecond, r.wallMs*time.Millisecond); got != r.expected {
			t.Errorf("reading %d: needsUptime returned %v", i, got)
		}
	}
}
