package holdfast

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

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

// Each kind of call has its own concurrency limit, so a burst delays no other kind.
type callKind int

const (
	kindUnlimited callKind = iota
	kindAcquire
	kindConfirm
	kindRelease
	kindAbandon
	kindCount
)

const callsMax = 32 // Most concurrent calls of one kind.

type callOptions struct {
	kind    callKind
	waitEnd time.Duration // The time until which the gateway may hold an acquire or a poll.
	attempt time.Duration // A short initial timeout for each attempt, if a wait lease depends on the request.
}

// call sends a request to each gateway in turn, until one gives a final response or the time end is
// reached.
func (c *Client) call(
	ctx context.Context, path string, body *request, end time.Duration, options callOptions,
) (*response, error) {
	if options.kind == kindUnlimited {
		return c.retry(ctx, path, body, end, options)
	}
	deadline := func() time.Duration {
		if options.kind != kindAbandon {
			return end
		}
		// Many waiters can be cancelled together. All leave their queues, unless the gateways stop responding.
		return clamp(time.Duration(c.responded.Load())+cleanupTime, end, forever)
	}
	limit, timer := c.limits[options.kind], time.NewTimer(forever)
	defer timer.Stop()
	for left := deadline() - now(); left > 0; left = deadline() - now() {
		timer.Reset(left)
		select {
		case limit <- struct{}{}:
			defer func() { <-limit }()
			return c.retry(ctx, path, body, deadline(), options)
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-timer.C:
		}
	}
	return nil, fmt.Errorf("%w (last error: timed out)", ErrUnavailable)
}

func (c *Client) retry(
	ctx context.Context, path string, body *request, end time.Duration, options callOptions,
) (*response, error) {
	attempt, pauseMax := attemptMax, forever
	if options.attempt > 0 {
		attempt, pauseMax = clamp(2*time.Duration(c.latency.Load()), options.attempt, attemptMax), options.attempt
	}
	first, count := int(c.first.Load()), len(c.urls)
	cause, failures, untrusted, refreshed := "timed out", 0, 0, false
	for ctx.Err() == nil {
		left := end - now()
		if left <= 0 {
			return nil, fmt.Errorf("%w (last error: %s)", ErrUnavailable, cause)
		}
		index := (first + failures) % count
		wait := clamp(options.waitEnd-now(), 0, time.Duration(c.waitMax.Load()))
		if body != nil {
			body.Wait = wait.Seconds()
		}
		// One unresponsive gateway must leave time for the others.
		timeout := wait + clamp((left-wait)/clamp(time.Duration(count), 2, forever), pauseMin, attempt)
		pause := pauseMin + now()/time.Microsecond%200*time.Millisecond // The clock supplies the jitter.
		authorization, err := c.credentials(ctx, left)
		if err != nil {
			return nil, err
		}
		began := now()
		r, err := c.send(ctx, c.urls[index], path, authorization, body, timeout)
		elapsed := now() - began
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
		case r.status == http.StatusBadRequest && r.Field == "wait" && wait > 100*time.Millisecond:
			c.waitMax.Store(int64(wait / 2))
			continue
		case r.status != http.StatusTooManyRequests && r.status < 500:
			if r.status != http.StatusOK && r.status != http.StatusConflict && r.Type != free && !r.lacksWaitLeases() {
				index++
			}
			c.first.Store(int64(index))
			c.responded.Store(int64(began + elapsed))
			if elapsed >= wait {
				c.latency.Store(int64(elapsed - wait))
			}
			r.retried = failures > 0
			return r, nil
		default:
			cause, pause = fmt.Sprintf("%s: %v", c.urls[index], r.err()), pause+r.retryAfter
		}
		failures, refreshed = failures+1, false
		if options.attempt > 0 && elapsed >= timeout {
			attempt = clamp(attempt*3/2, 0, attemptMax) // The gateway may be slow rather than frozen.
		} else if failures%count == 0 {
			sleep(ctx, clamp((end-now())/2, pauseMin, clamp(pause, 0, pauseMax)))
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
	defer cancel() // Disconnecting cancels a wait that has no wait lease.
	if body != nil && body.Wait > 0 && body.WaitID == "" {
		go c.probe(ctx, base, cancel)
	}
	return c.exchange(ctx, base+path, authorization, body)
}

// exchange makes one request without a timeout. An event stream stays open until ctx is done.
func (c *Client) exchange(ctx context.Context, target, authorization string, body *request) (*response, error) {
	method, data := http.MethodGet, new(bytes.Buffer)
	if body != nil {
		method = http.MethodPost
		if err := json.NewEncoder(data).Encode(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, target, data)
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
	if res.StatusCode == http.StatusOK && strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		r.status, r.events = res.StatusCode, res.Body
		return r, nil
	}
	defer res.Body.Close()
	content, err := io.ReadAll(io.LimitReader(res.Body, 16<<20))
	if err != nil {
		return nil, err
	}
	_ = json.Unmarshal(content, r) // A proxy's error page is not JSON.
	if strings.HasSuffix(target, pollPath) {
		_ = json.Unmarshal(content, &r.poll)
	}
	seconds, _ := strconv.ParseUint(res.Header.Get("Retry-After"), 10, 16)
	r.status, r.retryAfter = res.StatusCode, time.Duration(seconds)*time.Second
	return r, nil
}

// probe calls cancel when the gateway has failed two readiness probes in a row. An acquire that
// waits without a wait lease is silent, so probes detect a frozen gateway.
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
