// Package holdfast is a client for the HTTP API of the Holdfast lock service.
//
//	client, err := holdfast.New(holdfast.Config{URL: url})
//	...
//	lock, err := client.Lock(ctx, "jobs/nightly", holdfast.Options{Wait: time.Minute})
//	...
//	defer lock.Release()
//	work(lock.Context(), lock.Token())
//
// A lock is a lease that a goroutine renews. Pass its fencing token to the protected resource,
// because a paused process can miss any notification.
package holdfast

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

const (
	attemptMax    = 5 * time.Second        // Longest time for one gateway to respond, in addition to a wait.
	probeInterval = 2 * time.Second        // Interval and timeout of the readiness probes during a wait.
	cleanupTime   = time.Second            // Time allowed for releasing a lock that is probably not held.
	renewalMax    = 10 * time.Second       // Longest interval between renewals; bounds the time to notice a break.
	tick          = 250 * time.Millisecond // Timers stop during suspend, so the deadline is checked this often.
	pauseMin      = 50 * time.Millisecond
	forever       = 50 * 365 * 24 * time.Hour // Cap on durations, so that their sums cannot overflow.
)

// Test for these errors with errors.Is.
var (
	// ErrBusy means that the lock did not become available within Options.Wait.
	ErrBusy = errors.New("lock is busy")
	// ErrLost means that the lock was broken or could not be renewed in time.
	ErrLost = errors.New("lost lock")
	// ErrReleased means that Release has been called.
	ErrReleased = errors.New("lock has been released")
	// ErrUnavailable means that no gateway completed the request in time.
	ErrUnavailable = errors.New("no gateway completed the request in time")
)

// StatusError is a gateway's rejection of a request, such as 400, 401 or 403.
type StatusError struct {
	Status int
	Detail string
}

func (e *StatusError) Error() string { return e.Detail }

// Config configures a Client. Set at most one of Token, TokenFunc and Username.
type Config struct {
	// URL is a gateway URL, or several separated by commas. The default is $HOLDFAST_URL.
	URL string
	// Token is a bearer token.
	Token string
	// TokenFunc returns a bearer token. It is called before the first request and whenever a
	// gateway rejects the token, possibly concurrently. It must return when its context is done.
	TokenFunc func(context.Context) (string, error)
	// Username and Password select basic authentication.
	Username, Password string
	// CAFile is a PEM file with the CAs to trust instead of the system's. It is reloaded if
	// verification fails.
	CAFile string
	// Timeout is how long to retry an acquire (after its Wait) or a release while the service is
	// unavailable. The default is 15 seconds.
	Timeout time.Duration
}

// Options configures one lock. The zero value takes an exclusive lock without waiting.
type Options struct {
	// TTL is the length of the lease: at least 100 ms, and 30 seconds by default. The lock outlives
	// a crashed holder by at most this long.
	TTL time.Duration
	// Wait is how long to wait in the lock's queue.
	Wait time.Duration
	// Shared takes a shared lock instead of an exclusive one.
	Shared bool
	// Limit takes one of this many semaphore slots.
	Limit int
	// Note is text that other clients see with the lock (at most 256 bytes).
	Note string
}

// Client is a client of one cluster. It is safe for concurrent use, uses no proxy and follows no
// redirects.
type Client struct {
	urls          []string
	caFile        string
	transport     atomic.Pointer[http.Transport]
	timeout       time.Duration
	tokenFunc     func(context.Context) (string, error)
	authorization atomic.Value // The header as a string; empty if tokenFunc must be called.
	first         atomic.Int64 // Index of the gateway to try first.
	waitMax       atomic.Int64 // Longest wait of one request; lowered if a gateway's --wait-max is smaller.
}

// New validates config and returns a Client. It makes no connection.
func New(config Config) (*Client, error) {
	c := &Client{timeout: config.Timeout, tokenFunc: config.TokenFunc}
	c.transport.Store(&http.Transport{DisableKeepAlives: true})
	c.waitMax.Store(int64(time.Hour))
	c.authorization.Store("")
	if config.URL == "" {
		config.URL = os.Getenv("HOLDFAST_URL")
	}
	basic := config.Username != "" || config.Password != ""
	switch {
	case config.URL == "":
		return nil, errors.New("no gateway URL: set Config.URL or HOLDFAST_URL")
	case strings.Contains(config.URL, "@"):
		return nil, errors.New("invalid gateway URL: pass credentials in Config, not in the URL")
	case c.timeout < 0 || c.timeout > forever:
		return nil, fmt.Errorf("invalid Timeout %v: expected a positive duration below 50 years", c.timeout)
	case config.Token != "" && c.tokenFunc != nil, basic && (config.Token != "" || c.tokenFunc != nil):
		return nil, errors.New("conflicting credentials: set only one of Token, TokenFunc and Username")
	case basic:
		c.authorization.Store("Basic " + base64.StdEncoding.EncodeToString([]byte(config.Username+":"+config.Password)))
	case config.Token != "":
		c.tokenFunc = func(context.Context) (string, error) { return config.Token, nil }
	}
	if c.timeout == 0 {
		c.timeout = 15 * time.Second
	}
	for _, text := range strings.Split(config.URL, ",") {
		text = strings.TrimRight(strings.TrimSpace(text), "/")
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
			strings.ContainsAny(text, "?#") {
			return nil, fmt.Errorf("invalid gateway URL %q: expected http://HOST:PORT or https://HOST:PORT", text)
		}
		c.urls = append(c.urls, text)
	}
	if config.CAFile != "" {
		var err error
		if c.caFile, err = filepath.Abs(config.CAFile); err != nil {
			return nil, fmt.Errorf("cannot read CAFile: %w", err)
		}
		if err = c.loadCAs(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// loadCAs reads the CA file. After an error, the previous CAs remain in use.
func (c *Client) loadCAs() error {
	pem, err := os.ReadFile(c.caFile)
	if err != nil {
		return fmt.Errorf("cannot read CAFile: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("invalid CAFile %q: expected PEM certificates", c.caFile)
	}
	c.transport.Store(&http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}})
	return nil
}

// isUntrusted reports whether certificate verification failed. Go 1.19 has no common type for these errors.
func isUntrusted(err error) bool { return err != nil && strings.Contains(err.Error(), "x509: ") }

// Lock acquires the lock name. Locks are not reentrant: each call is a new owner. ctx cancels the
// acquisition, and has no effect once the lock is held. The error wraps ErrBusy, ErrUnavailable, a
// *StatusError or the error of ctx, if one of them applies.
func (c *Client) Lock(ctx context.Context, name string, options Options) (*Lock, error) {
	if options.TTL == 0 {
		options.TTL = 30 * time.Second
	}
	if options.TTL < 100*time.Millisecond || options.Wait < 0 {
		return nil, fmt.Errorf("cannot acquire %q: TTL must be at least 100ms and Wait at least 0", name)
	}
	if !utf8.ValidString(name) { // JSON encoding would substitute another name.
		return nil, fmt.Errorf("cannot acquire %q: the name must be valid UTF-8", name)
	}
	// The owner is never reused, so a delayed request cannot affect a later lock.
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		return nil, fmt.Errorf("cannot acquire %q: %w", name, err)
	}
	host, _ := os.Hostname()
	hold := request{LockID: name, OwnerID: fmt.Sprintf("%.24s-%d-%x", host, os.Getpid(), id)}
	grant, err := c.acquire(ctx, hold, options)
	if err != nil {
		if !errors.Is(err, ErrBusy) && !errors.As(err, new(*StatusError)) {
			// A request without a response may have been granted.
			_, _ = c.post(context.Background(), "release", hold, now()+cleanupTime, 0)
		}
		return nil, fmt.Errorf("cannot acquire %q: %w", name, err)
	}
	hold.Token = grant.Token
	l := &Lock{client: c, hold: hold, ttl: options.TTL, deadline: grant.expiry() - options.TTL/10}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	go l.watch()
	go l.renew()
	return l, nil
}

func (c *Client) acquire(ctx context.Context, body request, options Options) (*response, error) {
	body.TTL, body.Limit, body.Note = options.TTL.Seconds(), options.Limit, options.Note
	if options.Shared {
		body.Mode = "shared"
	}
	waitEnd := now() + clamp(options.Wait, 0, forever)
	var queueEnd time.Duration // The first request does not wait, so a lost response is noticed quickly.
	for end := waitEnd + c.timeout; now() < end; {
		r, err := c.post(ctx, "acquire", body, end, queueEnd)
		switch {
		case err != nil:
			return nil, err
		case r.Acquired && r.hasLease():
			if r.expiry()-now() >= options.TTL/2 {
				return r, nil
			}
			queueEnd = 0 // A long wait or a slow response used up the lease. Acquiring again renews it.
		case r.status != http.StatusConflict:
			return nil, r.err()
		case now() < waitEnd:
			if queueEnd != 0 { // Some conflicts, such as a directory of that name, are reported without waiting.
				sleep(ctx, clamp(waitEnd-now(), 0, time.Second/2))
			}
			queueEnd = waitEnd
		case r.Detail != "":
			return nil, fmt.Errorf("%w: %s", ErrBusy, r.Detail)
		case r.OwnerID != "":
			return nil, fmt.Errorf("%w: held by %s", ErrBusy, r.OwnerID)
		default:
			return nil, ErrBusy
		}
	}
	return nil, fmt.Errorf("%w: each grant arrived with under half of its lease left: use a longer TTL", ErrUnavailable)
}

// Lock is a held lock. It is safe for concurrent use, and is renewed until it is released or lost.
type Lock struct {
	client   *Client
	hold     request
	ttl      time.Duration
	ctx      context.Context
	cancel   context.CancelFunc
	released atomic.Bool

	mu         sync.Mutex
	deadline   time.Duration
	err        error // Why the lock is no longer held.
	renewalErr error
}

// Token returns the fencing token, which increases with every grant.
func (l *Lock) Token() int64 { return l.hold.Token }

// Owner returns the unique owner ID, as shown to other clients.
func (l *Lock) Owner() string { return l.hold.OwnerID }

// Context returns a context that is cancelled when the lock is lost or released. If renewals fail,
// that is a tenth of the TTL before the lease can expire. A break is noticed at the next renewal:
// after a third of the TTL, or 10 seconds if that is less.
func (l *Lock) Context() context.Context { return l.ctx }

// Err returns nil while the lock is held, and afterwards an error that wraps ErrLost or ErrReleased.
func (l *Lock) Err() error {
	_, err := l.update(nil)
	return err
}

// Release releases the lock; further calls do nothing. The error wraps ErrLost if the lock was lost
// earlier. After any other error, the lease expires within the TTL.
func (l *Lock) Release() error {
	if l.released.Swap(true) {
		return nil
	}
	var left time.Duration
	_, state := l.update(func() { left, l.err = l.deadline-now(), ErrReleased })
	end := now() + clamp(left, cleanupTime, l.client.timeout)
	r, err := l.client.post(context.Background(), "release", l.hold, end, 0)
	switch {
	case state != ErrReleased:
		return state
	case err != nil:
	case r.Released, r.Type == notHeld && r.retried:
		return nil
	case r.Type == notHeld:
		return l.loss(r.err())
	default:
		err = r.err()
	}
	return fmt.Errorf("cannot release %q: %w", l.hold.LockID, err)
}

func (l *Lock) loss(cause error) error { return fmt.Errorf("%w %q: %v", ErrLost, l.hold.LockID, cause) }

// update calls change, if any, provided that the lock is still held: a passed deadline is final. It
// returns the time until the deadline, and the reason if the lock is no longer held.
func (l *Lock) update(change func()) (time.Duration, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil && now() >= l.deadline {
		if l.renewalErr == nil {
			l.renewalErr = errors.New("no response")
		}
		l.err = l.loss(fmt.Errorf("the lease was not renewed in time: %w", l.renewalErr))
	}
	if l.err == nil && change != nil {
		change()
	}
	if l.err != nil {
		l.cancel()
	}
	return l.deadline - now(), l.err
}

func (l *Lock) watch() {
	for left, err := l.update(nil); err == nil; left, err = l.update(nil) {
		sleep(l.ctx, clamp(left, 0, tick))
	}
}

func (l *Lock) renew() {
	body := l.hold
	body.TTL = l.ttl.Seconds()
	due := l.ttl - l.ttl/10 - l.ttl/3 // Time remaining at which a renewal is due.
	for left, err := l.update(nil); err == nil; {
		end := now() + left
		sleep(l.ctx, clamp(left-due, clamp(l.ttl/20, 0, time.Second), renewalMax))
		r, failure := l.client.post(l.ctx, "renew", body, end, 0)
		left, err = l.update(func() {
			switch {
			case failure != nil:
				l.renewalErr = failure
			case r.Renewed && r.hasLease():
				l.deadline, l.renewalErr = clamp(r.expiry()-l.ttl/10, l.deadline, 2*forever), nil
			case r.status == http.StatusConflict:
				l.err = l.loss(r.err())
			default: // The lease outlives an error such as 401, so keep trying.
				l.renewalErr = r.err()
			}
		})
	}
}

const notHeld = "urn:holdfast:problem:not-held"

type request struct {
	LockID  string  `json:"lock_id"`
	OwnerID string  `json:"owner_id"`
	Token   int64   `json:"token,omitempty"`
	TTL     float64 `json:"ttl,omitempty"`
	Wait    float64 `json:"wait,omitempty"`
	Mode    string  `json:"mode,omitempty"`
	Limit   int     `json:"limit,omitempty"`
	Note    string  `json:"note,omitempty"`
}

type response struct {
	Acquired            bool   `json:"lock_acquired"`
	OwnerID             string `json:"owner_id"`
	ExpiresMs           int64  `json:"expires_from_request_ms"`
	Renewed, Released   bool
	Token               int64
	Type, Detail, Field string

	status           int
	sent, retryAfter time.Duration
	retried          bool // An earlier attempt may have taken effect.
}

func (r *response) hasLease() bool {
	return r.status == http.StatusOK && r.Token > 0 && r.ExpiresMs > 0
}

func (r *response) expiry() time.Duration {
	return r.sent + time.Duration(r.ExpiresMs)*time.Millisecond
}

func (r *response) err() error {
	if r.Detail == "" {
		return &StatusError{r.status, fmt.Sprintf("unexpected response (HTTP %d): check the gateway URL", r.status)}
	}
	return &StatusError{r.status, r.Detail}
}

// post sends a request to each gateway in turn, until one gives a final response or the time end is
// reached. The request waits for the lock until waitEnd.
func (c *Client) post(
	ctx context.Context, operation string, body request, end, waitEnd time.Duration,
) (*response, error) {
	first, count := int(c.first.Load()), len(c.urls)
	cause, failures, untrusted, refreshed := "timed out", 0, 0, false
	for ctx.Err() == nil {
		left := end - now()
		if left <= 0 {
			return nil, fmt.Errorf("%w (last error: %s)", ErrUnavailable, cause)
		}
		index := (first + failures) % count
		wait := clamp(waitEnd-now(), 0, time.Duration(c.waitMax.Load()))
		body.Wait = wait.Seconds()
		// One unresponsive gateway must leave time for the others.
		timeout := wait + clamp((left-wait)/clamp(time.Duration(count), 2, forever), pauseMin, attemptMax)
		pause := pauseMin + now()/time.Microsecond%200*time.Millisecond // The clock supplies the jitter.
		authorization, err := c.credentials(ctx, left)
		if err != nil {
			return nil, err
		}
		r, err := c.send(ctx, c.urls[index], "/locks/"+operation, authorization, &body, timeout)
		switch {
		case err != nil:
			cause = fmt.Sprintf("%s: %v", c.urls[index], err)
			if untrusted++; !isUntrusted(err) {
				untrusted = 0
			} else if untrusted == count {
				return nil, fmt.Errorf("%s: %w: check the URL and CAFile", c.urls[index], err)
			}
		case r.status == http.StatusUnauthorized && c.tokenFunc != nil && !refreshed:
			c.authorization.Store("")
			refreshed = true
			continue
		case r.status == http.StatusBadRequest && r.Field == "wait" && body.Wait > 0.1:
			c.waitMax.Store(int64(wait / 2))
			continue
		case r.status != http.StatusTooManyRequests && r.status < 500:
			if r.status != http.StatusOK && r.status != http.StatusConflict {
				index++
			}
			c.first.Store(int64(index))
			r.retried = failures > 0
			return r, nil
		default:
			cause, pause = fmt.Sprintf("%s: %v", c.urls[index], r.err()), pause+r.retryAfter
		}
		if failures, refreshed = failures+1, false; failures%count == 0 {
			sleep(ctx, clamp((end-now())/2, pauseMin, pause))
		}
	}
	return nil, ctx.Err()
}

// credentials returns the Authorization header, or "" if the client has no credentials.
func (c *Client) credentials(ctx context.Context, timeout time.Duration) (string, error) {
	if header := c.authorization.Load().(string); header != "" || c.tokenFunc == nil {
		return header, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	token, err := c.tokenFunc(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot get the access token: %w", err)
	}
	token = strings.TrimSpace(token)
	if token == "" || strings.IndexFunc(token, func(r rune) bool { return r < '!' || r > '~' }) >= 0 {
		return "", errors.New("invalid access token: expected printable ASCII without spaces")
	}
	c.authorization.Store("Bearer " + token)
	return "Bearer " + token, nil
}

// send makes one request: a POST, or a GET if body is nil.
func (c *Client) send(
	ctx context.Context, base, path, authorization string, body *request, timeout time.Duration,
) (*response, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel() // Disconnecting leaves the queue.
	method, data := http.MethodGet, new(bytes.Buffer)
	if body != nil {
		method = http.MethodPost
		if err := json.NewEncoder(data).Encode(body); err != nil {
			return nil, err
		}
		if body.Wait > 0 {
			go c.probe(ctx, base, cancel)
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, data)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	r := &response{sent: now()}
	res, err := c.transport.Load().RoundTrip(req)
	if isUntrusted(err) && c.caFile != "" && c.loadCAs() == nil { // The CA may have been rotated.
		res, err = c.transport.Load().RoundTrip(req) // The failed handshake has not consumed the body.
	}
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	content, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	if err != nil {
		return nil, err
	}
	_ = json.Unmarshal(content, r) // A proxy's error page is not JSON.
	seconds, _ := strconv.ParseUint(res.Header.Get("Retry-After"), 10, 16)
	r.status, r.retryAfter = res.StatusCode, time.Duration(seconds)*time.Second
	return r, nil
}

// probe calls cancel when the gateway has failed two readiness probes in a row. A waiting request is
// silent, and probing detects a frozen gateway without leaving the queue.
func (c *Client) probe(ctx context.Context, base string, cancel context.CancelFunc) {
	defer cancel()
	for missed := 0; missed < 2 && sleep(ctx, probeInterval); {
		if r, err := c.send(ctx, base, "/readyz", "", nil, probeInterval); err == nil && r.status < 500 {
			missed = 0
		} else {
			missed++
		}
	}
}

var (
	clockStart  = time.Now()
	clockOffset atomic.Int64
)

// now reads a monotonic clock. Go's own clock stops during suspend, so on Linux the coarser uptime
// supplies that time.
func now() time.Duration {
	text, _ := os.ReadFile("/proc/uptime")
	seconds, _, _ := strings.Cut(string(text), " ")
	uptime, _ := time.ParseDuration(seconds + "s") // 0 on other systems.
	monotonic := time.Since(clockStart)
	if old, offset := clockOffset.Load(), int64(uptime-monotonic); offset > old {
		clockOffset.CompareAndSwap(old, offset)
	}
	return monotonic + time.Duration(clockOffset.Load())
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
