package holdfast

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// Each kind of call has its own concurrency limit, so a burst delays no other kind. The limits also
// bound the number of connections.
type callKind int

const (
	kindUnlimited callKind = iota
	kindAcquire
	kindConfirm
	kindRelease
	kindAbandon
	kindRead
	kindRenewShort
	kindRenewMedium
	kindRenewLong
	kindCount
)

func (k callKind) isRenewal() bool { return k >= kindRenewShort && k <= kindRenewLong }

// renewalKind separates renewals by TTL, because a slow attempt for a long lease can outlast a short lease.
func renewalKind(ttl time.Duration) callKind {
	switch {
	case ttl < 4*time.Second:
		return kindRenewShort
	case ttl < 16*time.Second:
		return kindRenewMedium
	}
	return kindRenewLong
}

const callsMax = 32 // Most concurrent calls of one kind.

type callOptions struct {
	kind    callKind
	waitEnd time.Duration // The time until which the gateway may hold a poll.
	attempt time.Duration // A short initial timeout for each attempt, if a wait lease depends on the request.
	endMax  time.Duration // While the gateways respond to other requests, the time limit moves up to this time.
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
		if options.endMax <= end {
			return end
		}
		// Many waits can end together. All leave their queues, unless the gateways stop responding.
		return clamp(time.Duration(c.responded.Load())+cleanupTime, end, options.endMax)
	}
	limit := c.limits[options.kind]
	proceed := func() (*response, error) {
		defer func() { <-limit }()
		return c.retry(ctx, path, body, deadline(), options)
	}
	select {
	case limit <- struct{}{}: // The usual case needs no timer.
		return proceed()
	default:
	}
	timer := time.NewTimer(forever)
	defer timer.Stop()
	for left := deadline() - now(); left > 0; left = deadline() - now() {
		timer.Reset(left)
		select {
		case limit <- struct{}{}:
			return proceed()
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
	cause, failures, untrusted, refreshed, resent := "timed out", 0, 0, false, false
	for ctx.Err() == nil {
		left := end - now()
		if left <= 0 {
			return nil, fmt.Errorf("%w (last error: %s)", ErrUnavailable, cause)
		}
		index := (first + failures) % count
		wait := clamp(options.waitEnd-now(), 0, forever)
		if body != nil {
			body.Wait = wait.Seconds()
		}
		// One unresponsive gateway must leave time for the others.
		timeout := wait + clamp((left-wait)/clamp(time.Duration(count), 2, forever), pauseMin, attempt)
		pause := pauseMin + now()/time.Microsecond%200*time.Millisecond // The clock supplies the jitter.
		patience := forever
		if options.kind.isRenewal() { // One call of the token function must not use up the lease.
			patience = timeout
		}
		authorization, err := c.credentials(ctx, left, patience)
		if err == errSlowToken {
			cause = err.Error()
			continue
		} else if err != nil {
			return nil, err
		}
		began := now()
		r, err := c.send(ctx, c.urls[index], path, authorization, body, timeout)
		elapsed := now() - began
		resent = resent || err == nil && r.retried
		switch {
		case err != nil:
			cause = fmt.Sprintf("%s: %v", c.urls[index], err)
			if untrusted++; !isUntrusted(err) {
				untrusted = 0
			} else if untrusted == count {
				return nil, fmt.Errorf("%s: %w: check the URL, and CAFile or HOLDFAST_CA_FILE", c.urls[index], err)
			}
		case r.status == http.StatusUnauthorized && c.tokenFunc != nil && !refreshed:
			c.authorization.Store("")
			refreshed = true
			continue
		case r.status != http.StatusTooManyRequests && r.status < 500:
			if r.status != http.StatusOK && r.status != http.StatusConflict && r.Type != free {
				index++
			}
			c.first.Store(int64(index))
			c.responded.Store(int64(began + elapsed))
			if elapsed >= wait {
				c.latency.Store(int64(elapsed - wait))
			}
			r.retried = resent || failures > 0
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

// send makes one request: a POST, or a GET if body is nil.
func (c *Client) send(
	ctx context.Context, base, path, authorization string, body *request, timeout time.Duration,
) (*response, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return c.exchange(ctx, base, path, authorization, body)
}
