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
	// Every and Offset are as in Options. Set Every to the job's period, or a host that was paused for
	// longer than AtLeast repeats the run.
	Every, Offset time.Duration
	// TTL is the length of the lease while the work runs. The default is 30 seconds.
	TTL time.Duration
	// Note is text that other clients see with the lock (at most 256 bytes).
	Note string
	// AtMost is as in Options.
	AtMost time.Duration
	// ReleaseOnFailure releases the lock if the work fails, panics or exceeds AtMost, so that a retry can run.
	ReleaseOnFailure bool
}

// RunOnce runs a scheduled job on one of several hosts. If another client holds the lock name, it
// returns false and no error. Otherwise it calls work, and returns true with the error of work, or else
// that of Release. The lock stays held for options.AtLeast even if work fails, but RunOnce does not wait
// for that. ctx cancels only the acquisition.
func (c *Client) RunOnce(
	ctx context.Context, name string, options OnceOptions, work func(*Lock) error,
) (ran bool, err error) {
	l, err := c.acquireInPeriod(ctx, request{LockID: name, Job: "scheduled"}, Options{
		TTL: options.TTL, Note: options.Note, AtMost: options.AtMost, AtLeast: options.AtLeast,
		Every: options.Every, Offset: options.Offset,
	})
	if errors.Is(err, ErrBusy) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("cannot acquire %q: %w", name, err)
	}
	l.defersResult = true
	failed := true // Until work returns, so that a panic counts as a failure.
	defer func() {
		if failure := l.finish(failed, options.ReleaseOnFailure, l.released.Swap(true)); err == nil {
			err = failure
		}
	}()
	err = work(&Lock{l})
	failed = err != nil
	return true, err
}

// finish reports the end of a job, and otherwise acts like Release.
func (l *lease) finish(failed, releaseOnFailure, wasReleased bool) (err error) {
	rest := l.keepUntil - now()
	end, state := l.stop()
	if state == errDetached {
		return nil
	}
	failed = failed || l.failed.Load() || state != ErrReleased
	if failed && releaseOnFailure && l.claim != nil {
		defer l.claim.releaseClaim()
	}
	if wasReleased && rest <= 0 {
		return nil
	}
	result := l.result(failed)
	if rest > 0 && !(failed && releaseOnFailure) {
		err = l.keep(end, result, clamp(rest, 10*time.Millisecond, forever))
	} else {
		err = l.releaseMembers(end, result, 0)
	}
	if wasReleased {
		return nil
	} else if state != ErrReleased {
		return state
	}
	return err
}

func (l *lease) result(failed bool) report {
	result := report{Outcome: "succeeded", RunTime: (now() - l.started).Seconds()}
	if failed {
		result.Outcome = "failed"
	}
	return result
}

// keep shortens a finished job's lease to the rest of its period. For RunOnce, only a loss is an error.
func (l *lease) keep(end time.Duration, result report, rest time.Duration) error {
	err := l.releaseMembers(end, result, rest)
	if err == nil || errors.Is(err, ErrLost) {
		return err
	}
	l.releaseAfterPeriod()
	if l.defersResult {
		return nil
	}
	return err
}

// releaseAfterPeriod ends a lease that a renewal may have extended beyond the minimum hold time.
func (l *lease) releaseAfterPeriod() {
	if rest := l.keepUntil - now(); rest < l.ttl {
		time.AfterFunc(rest, func() { _ = l.releaseMembers(now()+cleanupTime, report{}, 0) })
	}
}
