package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"sync/atomic"
	"time"
)

const (
	confirmInterval = 2 * time.Second // Interval of the reads that confirm contact with the cluster.
	readTimeout     = 3 * time.Second
	staleAge        = confirmInterval + readTimeout // Age at which a state is no longer current.
	silenceMax      = 20 * time.Second              // A gateway sends a heartbeat every 15 seconds.
)

var errUnconfirmed = fmt.Errorf("no contact with the cluster for %v", staleAge)

// WatchOptions configures a watch. The zero value watches one name.
type WatchOptions struct {
	// Prefix watches all locks whose names start with the given text.
	Prefix bool
}

// State is the state of the watched locks.
type State struct {
	// Current is false while the watch has no contact with the cluster. Locks is then empty.
	Current bool
	// Locks has the held locks by name. Different names may have been read at slightly different
	// times. Successive states share the LockInfo values, so do not modify them.
	Locks map[string]*LockInfo
	// Err is the reason why the state is not current. It wraps ErrUnavailable.
	Err error
}

// Watch follows a lock or a prefix. Every state comes from linearizable reads; events only indicate
// which names to read again. Only one goroutine may call Next at a time, but any may call Close.
type Watch struct {
	client    *Client
	name      string
	prefix    bool
	ctx       context.Context
	cancel    context.CancelFunc
	err       atomic.Pointer[error] // Why the watch has stopped, unless the caller's context is the cause.
	latest    chan State            // Holds the newest state that Next has not taken.
	delivered *State
	confirmed atomic.Int64 // Time of the last contact with the cluster.
	retryAt   atomic.Int64
}

// Watch starts to watch name, until ctx is done or Close is called.
func (c *Client) Watch(ctx context.Context, name string, options WatchOptions) *Watch {
	w := &Watch{client: c, name: name, prefix: options.Prefix, latest: make(chan State, 1)}
	w.ctx, w.cancel = context.WithCancel(ctx)
	go w.run()
	return w
}

// Next returns the present state at the first call. Later calls wait for a change and return the
// newest state; short-lived states can be skipped. About 5 seconds after losing the cluster at the
// latest, Next returns a state that is not Current, and the watch tries all gateways until one
// responds. An error is final: ErrClosed, the context's error, or one that wraps a *StatusError with
// status 400, 401 or 403. The first call also fails if the URL is not that of a gateway, no gateway
// has a trusted certificate, or TokenFunc fails.
func (w *Watch) Next() (State, error) {
	for w.ctx.Err() == nil {
		select {
		case <-w.ctx.Done():
		case state := <-w.latest:
			if state.Current && since(&w.confirmed) > staleAge {
				state = w.outage(errUnconfirmed)
			}
			last := w.delivered
			if last == nil || last.Current != state.Current || !reflect.DeepEqual(last.Locks, state.Locks) {
				w.delivered = &state
				return State{state.Current, cloneLocks(state.Locks), state.Err}, nil
			}
		}
	}
	if err := w.err.Load(); err != nil {
		return State{}, *err
	}
	return State{}, w.ctx.Err()
}

// Close stops the watch and interrupts Next. Further calls do nothing.
func (w *Watch) Close() { w.stop(ErrClosed) }

func (w *Watch) stop(err error) {
	w.err.CompareAndSwap(nil, &err)
	w.cancel()
}

func (w *Watch) outage(cause error) State {
	return State{Err: fmt.Errorf("cannot watch %q: %w (last error: %v)", w.name, ErrUnavailable, cause)}
}

func (w *Watch) publish(state State) {
	select {
	case <-w.latest:
	default:
	}
	w.latest <- state
}

// tokenError is a failure to obtain the access token.
type tokenError struct{ error }

func (e tokenError) Unwrap() error { return e.error }

// statusOf returns the HTTP status that caused err, or 0.
func statusOf(err error) int {
	rejection := new(StatusError)
	errors.As(err, &rejection)
	return rejection.Status
}

// run follows each gateway in turn, until the watch is stopped or a gateway rejects it.
func (w *Watch) run() {
	urls, first, backoff := w.client.urls, int(w.client.first.Load()), pauseMin
	started, untrusted := false, 0
	for attempt := 1; ; attempt++ {
		base, began := urls[(first+attempt-1)%len(urls)], now()
		published, err := w.follow(base)
		if w.ctx.Err() != nil {
			return
		}
		if isUntrusted(err) {
			untrusted++
		}
		status := statusOf(err)
		// After the first state, such errors can be temporary, for example while a proxy is reconfigured.
		misconfigured := !started && !published && (untrusted == len(urls) || errors.As(err, new(tokenError)) ||
			status > 0 && status < 500 && status != http.StatusTooManyRequests)
		if misconfigured || status == 400 || status == 401 || status == 403 {
			w.stop(fmt.Errorf("cannot watch %q: %w", w.name, err))
			return
		}
		if published || attempt >= len(urls) { // A new watch tries every gateway before it reports an outage.
			w.publish(w.outage(fmt.Errorf("%s: %w", base, err)))
			started = true
		}
		if published && now()-began > confirmInterval {
			backoff = pauseMin
		}
		if attempt%len(urls) == 0 {
			sleep(w.ctx, clamp(-since(&w.retryAt), 0, forever)+backoff+now()%backoff) // The clock supplies the jitter.
			backoff = clamp(2*backoff, 0, time.Second)
		}
	}
}

// request makes a GET request, and retries it once with a new token if necessary.
func (w *Watch) request(ctx context.Context, base, path string) (*response, error) {
	for refreshed := false; ; refreshed = true {
		authorization, err := w.client.credentials(ctx, w.client.timeout, forever)
		if err != nil {
			return nil, tokenError{err}
		}
		r, err := w.client.exchange(ctx, base, path, authorization, nil)
		if err != nil || r.status == http.StatusOK || r.Type == free {
			return r, err
		}
		if r.status != http.StatusUnauthorized || w.client.tokenFunc == nil || refreshed {
			w.retryAt.Store(int64(now() + r.retryAfter))
			return nil, r.err()
		}
		w.client.authorization.Store("")
	}
}

func (w *Watch) covers(name string) bool {
	return name == w.name || w.prefix && strings.HasPrefix(name, w.name)
}

// follow publishes the states that one gateway reports, until they can no longer be trusted.
func (w *Watch) follow(base string) (published bool, err error) {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	s := &stream{covers: w.covers, pending: make(chan changes, 1)}
	s.received.Store(int64(now()))
	w.confirmed.Store(int64(now()))
	path := lockPath(w.name) + "/events"
	if w.prefix {
		path = "/events?prefix=" + url.QueryEscape(w.name)
	}
	failure := make(chan error, 1)
	go func() {
		r, err := w.request(ctx, base, path)
		if err == nil {
			err = s.receive(r)
		}
		failure <- err
		cancel()
	}()
	checkContact := func() error {
		switch {
		case ctx.Err() != nil:
			return <-failure
		case since(&w.confirmed) > staleAge:
			return errUnconfirmed
		case since(&s.received) > silenceMax:
			return fmt.Errorf("the event stream was silent for %v", silenceMax)
		}
		return nil
	}
	get := func(path string) (*response, error) {
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		r, err := w.request(ctx, base, path)
		if cause := checkContact(); cause != nil {
			return nil, cause
		}
		if err == nil {
			w.confirmed.Store(int64(r.sent))
		}
		return r, err
	}
	var locks map[string]*LockInfo
	for {
		var c changes
		select {
		case c = <-s.pending:
		case <-ctx.Done():
		case <-time.After(tick):
		}
		if err := checkContact(); err != nil {
			return published, err
		}
		if c.names == nil && (!published || since(&w.confirmed) < confirmInterval) {
			continue
		}
		if locks, err = w.refresh(get, locks, c); err != nil {
			return published, err
		}
		w.publish(State{Current: true, Locks: locks})
		published = true
		sleep(ctx, pauseMin) // Collect a burst of events into one round of reads.
	}
}

// refresh returns the locks after the changes. It always makes a request, which confirms contact.
func (w *Watch) refresh(get getter, locks map[string]*LockInfo, c changes) (map[string]*LockInfo, error) {
	switch {
	case !w.prefix:
		c.names = map[string]bool{w.name: true}
	case c.everything:
		return readPrefix(get, w.name)
	case len(c.names) == 0:
		_, err := get(listPath(w.name, 1))
		return locks, err
	}
	locks = cloneLocks(locks)
	for name := range c.names {
		info, err := readLock(get, name)
		if status := statusOf(err); w.prefix && (status == 400 || status == 403) {
			return readPrefix(get, w.name) // One name that cannot be read must not stop the watch of a prefix.
		}
		if err != nil {
			return nil, err
		}
		if locks[name] = info; info == nil {
			delete(locks, name)
		}
	}
	return locks, nil
}

func cloneLocks(locks map[string]*LockInfo) map[string]*LockInfo {
	clone := make(map[string]*LockInfo, len(locks))
	for name, info := range locks {
		clone[name] = info
	}
	return clone
}

func since(t *atomic.Int64) time.Duration { return now() - time.Duration(t.Load()) }
