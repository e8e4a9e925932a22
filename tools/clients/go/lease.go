package holdfast

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Lock is a held lock. It is safe for concurrent use, and is renewed until it is released or lost.
type Lock struct{ *lease }

// Name returns the name of the lock.
func (l *Lock) Name() string { return l.members[0].hold.LockID }

// Token returns the fencing token, which increases with every grant.
func (l *Lock) Token() int64 { return l.members[0].hold.Token }

// LockSet is a set of locks that are held together. If one is lost, the set is lost, and the others
// are no longer renewed. It is safe for concurrent use.
type LockSet struct{ *lease }

// Tokens returns the fencing token of each name.
func (s *LockSet) Tokens() map[string]int64 {
	tokens := map[string]int64{}
	for _, m := range s.members {
		tokens[m.hold.LockID] = m.hold.Token
	}
	return tokens
}

// lease is one or more locks that are renewed, lost and released together.
type lease struct {
	client   *Client
	id       string // Unique, also if the owner is that of an adopted lock.
	adopter  string // The ID under which this process has adopted the lease, if it has.
	owner    string
	members  []*member
	ttl      time.Duration
	started  time.Duration
	atMost   time.Duration // 0 = no limit.
	ctx      context.Context
	cancel   context.CancelFunc
	starter  *time.Timer // Starts the renewals.
	released atomic.Bool
	inDoubt  atomic.Bool // Another process may have adopted the lock, so a release could take it away.

	// The waiter whose grant a poll has delivered. Unless the release names its ticket, a late copy of
	// the acquire can take the lock again.
	openTicket *waiter

	// A job has these. Before the time keepUntil, the lease is not released.
	atLeast, keepUntil time.Duration
	claim              *lease // The detached lease of the job's period, if any.

	defersResult bool        // RunOnce reports the result, even if the work releases the lock earlier.
	failed       atomic.Bool // ReleaseFailed has released the lock.

	turn chan struct{} // Serializes renewals, so that an automatic one cannot overwrite a newer note.
	note *string       // The last note that SetNote has set. Guarded by turn.

	mu         sync.Mutex
	err        error // Why the lock is no longer held.
	renewalErr error
}

type member struct {
	hold     request
	deadline time.Duration // Guarded by lease.mu.
	denial   error         // Why a renewal was denied, until one succeeds. Guarded by lease.mu.
}

func (m *member) loss(cause error) error {
	return fmt.Errorf("%w %q: %v", ErrLost, m.hold.LockID, cause)
}

// Owner returns the unique owner ID, as shown to other clients.
func (l *lease) Owner() string { return l.owner }

// Context returns a context that is cancelled when the lock is lost or released. If renewals fail,
// that is a tenth of the TTL before the lease can expire. A break is noticed at the next renewal:
// after a third of the TTL, or 10 seconds if that is less. The context has the values of the one
// that acquired the lock, but not its deadline or cancellation.
func (l *lease) Context() context.Context { return l.ctx }

// Err returns nil while the lock is held, and afterwards an error that wraps ErrLost or ErrReleased.
func (l *lease) Err() error {
	_, err := l.update(nil)
	return err
}

// Release releases the lock; further calls do nothing. The error wraps ErrLost if the lock was lost
// earlier. After any other error, the lease expires within the TTL. A lock with Options.AtLeast stays
// held for the rest of that time.
func (l *lease) Release() error { return l.release(false) }

// ReleaseFailed is like Release, and records in the history that the work has failed.
func (l *lease) ReleaseFailed() error { return l.release(true) }

func (l *lease) release(failed bool) error {
	if l.released.Swap(true) {
		return nil
	}
	if l.atLeast > 0 && !l.defersResult {
		return l.finish(failed, false, false)
	}
	var result report
	if failed {
		l.failed.Store(true)
		result = l.result(true)
	}
	end, state := l.stop()
	var err error
	switch {
	case state == errDetached:
		return nil
	case now() < l.keepUntil:
		l.releaseAfterPeriod()
	case !l.inDoubt.Load():
		err = l.releaseMembers(end, result, 0)
	}
	if state != ErrReleased {
		return state
	}
	return err
}

// stop ends the renewals. It returns the time limit of a release, and why the lock is no longer held.
func (l *lease) stop() (time.Duration, error) {
	l.starter.Stop()
	left, state := l.update(func() { l.err = ErrReleased })
	// A broken lock waits for its release, so a loss does not shorten the time limit.
	return now() + clamp(left, cleanupTime, l.client.timeout), state
}

// releaseMembers releases the locks immediately, or after keep. The lease must have stopped.
func (l *lease) releaseMembers(end time.Duration, result report, keep time.Duration) error {
	result.RequestID = l.id[len(l.id)-16:]
	// The prefix reports a loss, which the cluster cannot see if its time stood still during an outage.
	if errors.Is(l.Err(), ErrLost) {
		result.RequestID = "lost-" + result.RequestID
	}
	return l.each(func(m *member) error {
		body := m.hold
		body.report, body.Keep = result, keep.Seconds()
		l.openTicket.identify(&body)
		r, err := l.client.call(detached{l.ctx}, releasePath, &body, end, callOptions{kind: kindRelease})
		switch {
		case err != nil:
		// With Lost, no earlier attempt has released the lock. It may have expired during the retries.
		case r.Released, r.Type == notHeld && r.retried && !(r.Lost && now() < m.deadline):
			return nil
		case r.Type == notHeld:
			return m.loss(r.err())
		default:
			err = r.err()
		}
		return fmt.Errorf("cannot release %q: %w", m.hold.LockID, err)
	})
}

// SetNote replaces the note (at most 256 bytes); "" clears it. After ErrUnavailable or an error
// of ctx, the note may or may not have changed.
func (l *lease) SetNote(ctx context.Context, note string) error {
	return l.renewNow(ctx, "set the note of", func(ctx context.Context, m *member, end time.Duration) error {
		r, err := l.renew(ctx, m, l.ttl, request{Note: &note}, end)
		if err == nil && r.Note == nil {
			return errors.New("the response does not confirm the note: check the gateway's proxy")
		}
		return err
	}, func() { l.note = &note })
}

// each calls f for all members concurrently and waits. A loss takes precedence over other errors.
func (l *lease) each(f func(*member) error) (result error) {
	if len(l.members) == 1 {
		return f(l.members[0])
	}
	results := make(chan error)
	for _, m := range l.members {
		go func(m *member) { results <- f(m) }(m)
	}
	for range l.members {
		if err := <-results; result == nil || errors.Is(err, ErrLost) {
			result = err
		}
	}
	return result
}

// update calls change, if any, provided that the lock is still held: a passed deadline is final. It
// returns the time until the deadline, and the reason if the lock is no longer held.
func (l *lease) update(change func()) (time.Duration, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.members[0]
	for _, m := range l.members {
		if m.deadline < first.deadline {
			first = m
		}
	}
	left := first.deadline - now()
	if l.err == nil && l.atMost > 0 && now()-l.started >= l.atMost {
		l.err = first.loss(fmt.Errorf("it was held for longer than AtMost (%v)", l.atMost))
	}
	if l.err == nil && left <= 0 && first.denial != nil {
		l.err = first.loss(first.denial)
	}
	if l.err == nil && left <= 0 {
		if l.renewalErr == nil {
			l.renewalErr = errors.New("no response")
		}
		l.err = first.loss(fmt.Errorf("the lease was not renewed in time: %w", l.renewalErr))
	}
	if l.err == nil && change != nil {
		change()
	}
	if l.err != nil {
		l.cancel()
	}
	return left, l.err
}
