package holdfast

import (
	"context"
	"os"
	"strings"
	"sync"
	"time"
)

// suspendClock adds the time spent in suspend, during which Go's monotonic clock stops.
type suspendClock struct {
	offset    time.Duration
	skew      time.Duration // The wall clock minus the monotonic clock, at the previous reading.
	hasUptime bool

	sampled, sampledSkew time.Duration // The monotonic clock and the skew when needsUptime last returned true.
}

// needsUptime reports whether to read the uptime, which is slow. A suspend changes the skew. Periodic
// readings cover a failed read, and a step of the wall clock that cancels the change.
func (c *suspendClock) needsUptime(monotonic, wall time.Duration) bool {
	skew := wall - monotonic
	if c.sampled > 0 && monotonic-c.sampled < 50*time.Millisecond && (skew-c.sampledSkew).Abs() < time.Millisecond {
		return false
	}
	c.sampled, c.sampledSkew = monotonic, skew
	return true
}

// read returns the corrected time. It prefers the uptime, which is 0 if unavailable, as on macOS.
// Otherwise every forward step of the wall clock counts as a suspend, which can only make a lock
// count as lost too early.
func (c *suspendClock) read(monotonic, wall, uptime time.Duration) time.Duration {
	step := wall - monotonic - c.skew
	c.skew += step
	c.hasUptime = c.hasUptime || uptime > 0
	if c.hasUptime {
		c.offset = clamp(uptime-monotonic, c.offset, forever)
	} else if step > 10*time.Millisecond { // Smaller steps are jitter, which must not accumulate.
		c.offset += step
	}
	return monotonic + c.offset
}

var (
	clockStart = time.Now()
	clockMu    sync.Mutex
	clock      suspendClock
)

// now reads a monotonic clock that includes the time spent in suspend.
func now() time.Duration {
	clockMu.Lock()
	defer clockMu.Unlock()
	t, uptime := time.Now(), time.Duration(0)
	if clock.needsUptime(t.Sub(clockStart), t.Round(0).Sub(clockStart)) {
		text, _ := os.ReadFile("/proc/uptime")
		seconds, _, _ := strings.Cut(string(text), " ")
		uptime, _ = time.ParseDuration(seconds + "s") // 0 on other systems.
		t = time.Now()
	}
	return clock.read(t.Sub(clockStart), t.Round(0).Sub(clockStart), uptime)
}

// sleep waits for d and returns true, or returns false as soon as ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func clamp(d, low, high time.Duration) time.Duration {
	if d < low {
		return low
	}
	if d > high {
		return high
	}
	return d
}
