package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Lock is a held lock. It is safe for concurrent use, and is renewed until it is released or lost.
type Lock struct{ *lease }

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
	members  []*member
	ttl      time.Duration
	ctx      context.Context
	cancel   context.CancelFunc
	released atomic.Bool

	turn chan struct{} // Serializes renewals, so that an automatic one cannot overwrite a newer note.
	note *string       // The last note that SetNote has set. Guarded by turn.

	mu         sync.Mutex
	err        error // Why the lock is no longer held.
	renewalErr error
}

type member struct {
	hold     request
	deadline time.Duration // Guarded by lease.mu.
}

func (m *member) loss(cause error) error {
	return fmt.Errorf("%w %q: %v", ErrLost, m.hold.LockID, cause)
}

// Owner returns the unique owner ID, as shown to other clients.
func (l *lease) Owner() string { return l.members[0].hold.OwnerID }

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
// earlier. After any other error, the lease expires within the TTL.
func (l *lease) Release() error {
	if l.released.Swap(true) {
		return nil
	}
	left, state := l.update(func() { l.err = ErrReleased })
	if state != ErrReleased {
		_ = l.releaseMembers(detached{l.ctx}, now()+cleanupTime)
		return state
	}
	return l.releaseMembers(detached{l.ctx}, now()+clamp(left, cleanupTime, l.client.timeout))
}

func (l *lease) releaseMembers(ctx context.Context, end time.Duration) error {
	return l.each(func(m *member) error {
		body := m.hold
		r, err := l.client.call(ctx, "/locks/release", &body, end, callOptions{kind: kindRelease})
		switch {
		case err != nil:
		case r.Released, r.Type == notHeld && r.retried:
			return nil
		case r.Type == notHeld:
			return m.loss(r.err())
		default:
			err = r.err()
		}
		return fmt.Errorf("cannot release %q: %w", m.hold.LockID, err)
	})
}

// SetNote replaces the note (at most 256 bytes); "" clears it. It needs a gateway of version 0.4
// or later. After ErrUnavailable or an error of ctx, the note may or may not have changed.
func (l *lease) SetNote(ctx context.Context, note string) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return fmt.Errorf("cannot set the note of %q: %w", l.members[0].hold.LockID, ctx.Err())
	}
	left, err := l.update(nil)
	if err != nil {
		return err
	}
	// The request renews the lock, so its retries must stop when the lock is released or lost.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-l.ctx.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	end := now() + clamp(left/2, 0, l.client.timeout) // A failing request must leave time for an automatic renewal.
	err = l.each(func(m *member) error {
		r, err := l.renew(ctx, m, &note, end)
		if err == nil && r.Note == nil || r != nil && strings.Contains(r.Detail, "is not a known field") {
			err = errors.New("the gateway cannot change notes: upgrade the gateway")
		}
		if err != nil {
			return fmt.Errorf("cannot set the note of %q: %w", m.hold.LockID, err)
		}
		return nil
	})
	if state := l.Err(); state != nil {
		return state
	}
	if err == nil {
		l.note = &note
	}
	return err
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

func (l *lease) watchDeadline() {
	for left, err := l.update(nil); err == nil; left, err = l.update(nil) {
		sleep(l.ctx, clamp(left, 0, tick))
	}
}

// renew renews one member, and records its new deadline or its loss.
func (l *lease) renew(ctx context.Context, m *member, note *string, end time.Duration) (*response, error) {
	body := m.hold
	body.TTL, body.Note = l.ttl.Seconds(), note
	r, err := l.client.call(ctx, "/locks/renew", &body, end, callOptions{kind: renewalKind(l.ttl)})
	switch {
	case err != nil:
	case r.Renewed && r.hasLease() && r.Token == body.Token:
		_, err = l.update(func() { m.deadline = clamp(r.expiry()-l.ttl/10, m.deadline, 2*forever) })
	case r.status == http.StatusConflict:
		_, err = l.update(func() { l.err = m.loss(r.err()) })
	default:
		err = r.err()
	}
	return r, err
}

func (l *lease) keepAlive() {
	due := l.ttl - l.ttl/10 - l.ttl/3 // Time remaining at which a renewal is due.
	for left, err := l.update(nil); err == nil; {
		if !sleep(l.ctx, clamp(left-due, clamp(l.ttl/20, 0, time.Second), renewalMax)) {
			return
		}
		l.turn <- struct{}{}
		left, _ = l.update(nil)
		end := now() + left
		failure := l.each(func(m *member) error {
			// Repeating the note corrects the effect of a delayed request. An older gateway rejects the field.
			r, err := l.renew(l.ctx, m, l.note, end)
			if r != nil && r.status == http.StatusBadRequest && l.note != nil {
				_, err = l.renew(l.ctx, m, nil, end)
			}
			return err
		})
		<-l.turn
		// The lease outlives an error such as 401, so the loop keeps trying.
		left, err = l.update(func() { l.renewalErr = failure })
	}
}
