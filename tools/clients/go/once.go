package holdfast

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// OnceOptions configures RunOnce.
type OnceOptions struct {
	// AtLeast is how long the lock stays held, even if the work is short or the process crashes: 100 ms
	// to 30 days. Choose more than the spread of the hosts' start times, and less than the job's period.
	AtLeast time.Duration
	// TTL is the length of the lease if the work takes longer than AtLeast. The default is 30 seconds.
	TTL time.Duration
	// Note is text that other clients see with the lock (at most 256 bytes).
	Note string
}

// RunOnce runs a scheduled job on one of several hosts. If the lock name is busy, it returns false
// and no error. Otherwise it calls work, and returns true with the error of work, or else that of
// Release. The lock stays held for options.AtLeast even if work fails, but RunOnce does not wait for
// that. ctx cancels only the acquisition.
func (c *Client) RunOnce(
	ctx context.Context, name string, options OnceOptions, work func(*Lock) error,
) (ran bool, err error) {
	l, err := c.acquireOnce(ctx, name, options)
	if errors.Is(err, ErrBusy) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("cannot acquire %q: %w", name, err)
	}
	defer func() {
		if failure := l.Release(); err == nil {
			err = failure
		}
	}()
	return true, work(&Lock{l})
}

// acquireOnce takes a lease for the whole minimum hold time. A lease cannot be shortened, so the
// renewals within that time use a short TTL: they detect a break, and barely extend the lease.
func (c *Client) acquireOnce(ctx context.Context, name string, options OnceOptions) (*lease, error) {
	if options.AtLeast < ttlMin || options.AtLeast > 30*24*time.Hour {
		return nil, fmt.Errorf("invalid AtLeast %v: expected 100ms to 30 days", options.AtLeast)
	}
	l, err := c.newLease([]string{name}, "", options.TTL)
	if err != nil {
		return nil, err
	}
	grant, err := l.acquire(ctx, acquirePath, request{LockID: name}, Options{TTL: options.AtLeast, Note: options.Note})
	if err != nil {
		return nil, err
	}
	l.keepUntil = now() + options.AtLeast
	l.earlyTTL = clamp(clamp(options.AtLeast/5, time.Second, forever), 0, clamp(l.ttl, 0, options.AtLeast))
	return l.start(ctx, grant), nil
}
