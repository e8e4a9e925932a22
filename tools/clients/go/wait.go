package holdfast

import (
	"container/list"
	"context"
	"fmt"
	"net/http"
	"time"
)

const (
	waitTTLMax   = 30 * time.Second
	abandonedMax = 4096
)

// waitLease lets waiters queue without holding a connection.
//
// The cluster keeps a waiter's place for as long as its wait lease is renewed. The waiters of a
// client share one wait lease per TTL. One poll loop renews it at any gateway and receives the
// tickets of the waiters that have left the queue. Such a waiter repeats its acquire, which confirms
// the grant. If the poll has delivered the grant itself, the waiter can start immediately, and its
// first renewal is the confirmation.
type waitLease struct {
	client                 *Client
	id                     string
	ttl, interval, attempt time.Duration
	ctx                    context.Context
	stop                   context.CancelFunc

	// Guarded by Client.waitMu.
	lastTicket int64
	polling    bool
	retirement *time.Timer
	waiters    map[int64]*waiter
	sleeping   map[string]*list.List // By the generation of the wait lease in which the waiters are queued.
	abandoned  map[int64]*waiter     // By ticket modulo abandonedMax.
}

// waiter is one place in a queue.
type waiter struct {
	lease     *waitLease
	ticket    int64
	woken     chan wakeup
	uncertain bool   // The cluster may still have this waiter, or a grant for it.
	granted   bool   // wait has returned the grant from a poll.
	release   func() // Set by abandon.
}

type wakeup struct {
	ready bool      // A poll has reported the ticket.
	grant *response // From that poll, or nil.
	err   error
}

// newWaiter adds a waiter to the wait lease for a lock's TTL. The caller must call wait once.
func (c *Client) newWaiter(ctx context.Context, lockTTL time.Duration) (*waiter, error) {
	ttl := clamp(lockTTL.Truncate(time.Second), time.Second, waitTTLMax)
	c.waitMu.Lock()
	defer c.waitMu.Unlock()
	l := c.waitLeases[ttl]
	if l == nil {
		id, err := randomID()
		if err != nil {
			return nil, err
		}
		l = &waitLease{
			client: c, id: id, ttl: ttl, interval: clamp(ttl/5, 0, 2*time.Second),
			waiters: map[int64]*waiter{}, sleeping: map[string]*list.List{}, abandoned: map[int64]*waiter{},
		}
		// The timeout leaves time for several attempts before the lease expires.
		l.attempt = clamp(l.interval/2, time.Second/4, forever)
		l.ctx, l.stop = context.WithCancel(detached{ctx}) // TokenFunc may need the values.
		l.retirement = time.AfterFunc(forever, l.retire)
		c.waitLeases[ttl] = l
	}
	l.lastTicket++
	w := &waiter{lease: l, ticket: l.lastTicket, woken: make(chan wakeup, 1), uncertain: true}
	l.waiters[w.ticket] = w
	return w, nil
}

// identify adds the ticket to a request, unless w is nil.
func (w *waiter) identify(body *request) {
	if w != nil {
		body.WaitID, body.Ticket = w.lease.id, w.ticket
	}
}

// wait queues an acquire until waitEnd, and returns its final response or the grant from a poll. If
// that grant has less than validityMin left, wait repeats the acquire.
func (w *waiter) wait(
	ctx context.Context, path string, body request, waitEnd, end, validityMin time.Duration,
) (*response, error) {
	defer w.remove()
	l := w.lease
	w.identify(&body)
	options := callOptions{kind: kindAcquire, attempt: l.attempt, endMax: waitEnd + l.client.timeout}
	for queued, retried := false, false; ; queued = true {
		if body.WaitTTL = l.ttl.Seconds(); now() >= waitEnd {
			body.WaitTTL = 0 // The request then leaves the queue.
		}
		r, err := l.client.call(ctx, path, &body, end, options)
		if err != nil {
			return nil, err
		}
		retried = retried || r.retried
		if r.status != http.StatusConflict || !r.Queued {
			w.uncertain = retried || queued && r.status != http.StatusOK && r.status != http.StatusConflict
			return r, nil
		}
		cause := w.sleep(ctx, r.Generation, waitEnd)
		if cause.err != nil {
			return nil, cause.err
		}
		// A ticket that was sent twice may have been queued twice, so a poll can deliver a grant that has ended.
		sentOnce := !queued && !retried
		if sentOnce && cause.grant != nil && cause.grant.expiry()-now() >= validityMin && ctx.Err() == nil {
			w.granted = true
			return cause.grant, nil
		}
		if options.kind = kindAcquire; cause.ready {
			options.kind = kindConfirm
		}
	}
}

// sleep returns when a queued waiter must repeat its acquire, at the time end, or when ctx is done.
func (w *waiter) sleep(ctx context.Context, generation string, end time.Duration) (cause wakeup) {
	l, mu := w.lease, &w.lease.client.waitMu
	mu.Lock()
	group := l.sleeping[generation]
	if group == nil {
		group = list.New()
		l.sleeping[generation] = group
	}
	entry := group.PushBack(w)
	if !l.polling {
		l.polling = true
		go l.run()
	}
	mu.Unlock()
	timer := time.NewTimer(end - now())
	defer timer.Stop()
	select {
	case cause = <-w.woken:
	case <-timer.C:
	case <-ctx.Done():
		cause.err = ctx.Err()
	}
	mu.Lock()
	defer mu.Unlock()
	group.Remove(entry)
	return cause
}

func (w *waiter) wake(cause wakeup) {
	select {
	case w.woken <- cause:
	default: // An earlier wakeup is pending.
	}
}

func (w *waiter) remove() {
	l, c := w.lease, w.lease.client
	c.waitMu.Lock()
	defer c.waitMu.Unlock()
	if delete(l.waiters, w.ticket); len(l.waiters) == 0 {
		l.retirement.Reset(l.interval + l.attempt) // Cancelling the poll in flight would close its connection.
	}
}

// retire discards the wait lease, unless it has new waiters.
func (l *waitLease) retire() {
	c := l.client
	c.waitMu.Lock()
	defer c.waitMu.Unlock()
	if len(l.waiters) == 0 && c.waitLeases[l.ttl] == l {
		delete(c.waitLeases, l.ttl)
		l.stop()
	}
}

// abandon calls release if a poll still reports this waiter. If the request to leave the queue fails
// or is overtaken, the other waiters keep this one's place alive.
func (w *waiter) abandon(release func()) {
	w.lease.client.waitMu.Lock()
	defer w.lease.client.waitMu.Unlock()
	w.release, w.lease.abandoned[w.ticket%abandonedMax] = release, w
}

// run polls until the wait lease is unused, no longer exists or cannot be renewed, and then wakes all waiters.
func (l *waitLease) run() {
	err := l.poll()
	if err != nil {
		err = fmt.Errorf("cannot renew the wait: %w", err)
	}
	l.client.waitMu.Lock()
	defer l.client.waitMu.Unlock()
	l.polling = false
	for generation := range l.sleeping {
		l.wakeGeneration(generation, err)
	}
}

func (l *waitLease) poll() error {
	body := request{WaitID: l.id}
	missesMax := 3 * len(l.client.urls) // One URL can be a load balancer.
	for misses := 0; misses < missesMax; {
		options := callOptions{attempt: l.attempt}
		if misses == 0 {
			options.waitEnd = now() + l.interval
		}
		r, err := l.client.call(l.ctx, pollPath, &body, now()+forever, options)
		switch {
		case err != nil:
			return err
		case r.status == http.StatusUnauthorized, r.status == http.StatusForbidden:
			return r.err()
		case r.status != http.StatusOK || r.poll.Ready == nil: // For example, a proxy's error.
			misses++
			sleep(l.ctx, l.interval/time.Duration(missesMax))
		default:
			body.Cursor, misses = r.poll.Cursor, 0
			if !l.deliver(r) || r.Generation == "" {
				return nil
			}
		}
	}
	return nil
}

// deliver wakes the waiters that a poll has reported, and reports whether the wait lease has any waiters.
func (l *waitLease) deliver(r *response) bool {
	l.client.waitMu.Lock()
	defer l.client.waitMu.Unlock()
	for _, ticket := range r.poll.Ready {
		if w := l.waiters[ticket]; w != nil {
			w.wake(wakeup{ready: true, grant: r.grantFor(ticket)})
		} else if w = l.abandoned[ticket%abandonedMax]; w != nil && w.ticket == ticket {
			delete(l.abandoned, ticket%abandonedMax)
			go w.release()
		}
	}
	for generation := range l.sleeping {
		if generation != r.Generation {
			l.wakeGeneration(generation, nil)
		}
	}
	return len(l.waiters) > 0
}

// wakeGeneration requires Client.waitMu.
func (l *waitLease) wakeGeneration(generation string, err error) {
	for entry := l.sleeping[generation].Front(); entry != nil; entry = entry.Next() {
		entry.Value.(*waiter).wake(wakeup{err: err})
	}
	delete(l.sleeping, generation)
}
