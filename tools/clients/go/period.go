package holdfast

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const everyMax = 15 * 24 * time.Hour // A claim lasts two periods, and a lease at most 30 days.

// periodNumber returns the number of the current period. It starts slightly early, because a timer can
// fire early.
func periodNumber(options Options) int64 {
	shift := clamp(options.Every/10, 0, time.Second) - options.Offset
	return time.Now().Add(shift).UnixNano() / int64(options.Every)
}

// acquireInPeriod claims the current period if options.Every is set, and then acquires the job's lock.
//
// The claim is a detached lease whose name has the number of the period. It outlasts the period, so it
// also excludes a host that resumes from a pause after the job's own lock has expired.
func (c *Client) acquireInPeriod(ctx context.Context, body request, options Options) (l *lease, err error) {
	if options.Every == 0 && options.Offset == 0 {
		return c.acquire(ctx, acquirePath, body, []string{body.LockID}, options)
	}
	if options.Every < time.Second || options.Every > everyMax || options.Offset < 0 || options.Offset >= options.Every {
		return nil, errors.New("Every must be between 1 second and 15 days, and Offset at least 0 and less than Every")
	}
	number := periodNumber(options)
	claim, err := c.Lock(ctx, fmt.Sprintf("%s.period-%d", body.LockID, number), Options{TTL: 2 * options.Every})
	if err != nil {
		return nil, err
	}
	if periodNumber(options) != number { // After a long pause, an earlier claim may have expired.
		err = fmt.Errorf("%w: its period ended during the request", ErrBusy)
	} else if err = claim.Detach(ctx, 0); err == nil {
		options.Every, options.Offset = 0, 0
		l, err = c.acquire(ctx, acquirePath, body, []string{body.LockID}, options)
	}
	if err != nil {
		claim.releaseClaim()
		return nil, err
	}
	l.claim = claim.lease
	return l, nil
}

// releaseClaim lets another host run the job in the claimed period. After a failure, no host can.
func (l *lease) releaseClaim() {
	_, _ = l.stop()
	_ = l.releaseMembers(now()+cleanupTime, report{}, 0)
}
