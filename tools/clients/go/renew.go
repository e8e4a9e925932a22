package holdfast

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// start begins to renew a lease that has been granted or adopted.
func (l *lease) start(ctx context.Context, grant *response) *lease {
	l.started = now()
	for _, m := range l.members {
		m.deadline = grant.expiry() - l.ttl/10
	}
	l.ctx, l.cancel = context.WithCancel(detached{ctx})
	// Many locks are released so soon that they need no goroutines.
	delay := clamp(l.ttl/20, 0, tick)
	l.starter = time.AfterFunc(delay, func() {
		go l.watchDeadline()
		l.keepAlive(delay)
	})
	return l
}

func (l *lease) watchDeadline() {
	for left, err := l.update(nil); err == nil; left, err = l.update(nil) {
		sleep(l.ctx, clamp(left, 0, tick))
	}
}

// keepAlive renews the lease until it is no longer held. elapsed is the time since the grant.
func (l *lease) keepAlive(elapsed time.Duration) {
	due := l.ttl - l.ttl/10 - l.ttl/3 // Time remaining at which a renewal is due.
	for left, err := l.update(nil); err == nil; elapsed = 0 {
		interval := clamp(elapsed+left-due, clamp(l.ttl/20, 0, time.Second), clamp(l.ttl/3, 0, renewalMax))
		if !sleep(l.ctx, interval-elapsed) {
			return
		}
		l.turn <- struct{}{}
		left, _ = l.update(nil)
		end := now() + left
		failure := l.each(func(m *member) error {
			// Repeating the note corrects the effect of a delayed request.
			_, err := l.renew(l.ctx, m, l.ttl, request{Note: l.note}, end)
			return err
		})
		<-l.turn
		// The lease outlives an error such as 401, so the loop keeps trying.
		left, err = l.update(func() { l.renewalErr = failure })
	}
}

// renewNow calls renew for all members between two automatic renewals. If they all succeed and the
// lease is still held, it calls commit with lease.mu locked. action is the verb for error messages.
func (l *lease) renewNow(
	ctx context.Context, action string, renew func(context.Context, *member, time.Duration) error, commit func(),
) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return fmt.Errorf("cannot %s %q: %w", action, l.members[0].hold.LockID, ctx.Err())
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
		if err := renew(ctx, m, end); err != nil {
			return fmt.Errorf("cannot %s %q: %w", action, m.hold.LockID, err)
		}
		return nil
	})
	if err != nil {
		commit = nil
	}
	if _, state := l.update(commit); state != nil {
		return state
	}
	return err
}

// renew renews one member, and records its new deadline or its loss. body has the optional fields.
func (l *lease) renew(
	ctx context.Context, m *member, ttl time.Duration, body request, end time.Duration,
) (*response, error) {
	body.LockID, body.OwnerID, body.Token, body.TTL = m.hold.LockID, m.hold.OwnerID, m.hold.Token, ttl.Seconds()
	r, err := l.client.call(ctx, "/locks/renew", &body, end, callOptions{kind: renewalKind(l.ttl)})
	switch {
	case err != nil:
	case r.renews(body.Token) && body.Handover != "": // An adopter can shorten a detached lease.
	case r.renews(body.Token):
		_, err = l.update(func() { m.deadline, m.denial = clamp(r.expiry()-ttl/10, m.deadline, 2*forever), nil })
	case r.status == http.StatusConflict:
		_, err = l.update(func() { l.err = m.loss(r.err()) })
	case r.status == http.StatusUnauthorized, r.status == http.StatusForbidden:
		err = r.err()
		_, _ = l.update(func() { m.denial = fmt.Errorf("its renewal was denied (HTTP %d): %w", r.status, err) })
	default:
		err = r.err()
	}
	return r, err
}
