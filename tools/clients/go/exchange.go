package holdfast

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// exchange makes one request without a timeout. An event stream stays open until ctx is done.
func (c *Client) exchange(ctx context.Context, base, path, authorization string, body *request) (*response, error) {
	c.refreshNames()
	conn := connections.take(base, c.trust.Load())
	reused := conn != nil
	if !reused {
		conn = newConnection(base, c.trust.Load())
	}
	r, err := conn.exchange(ctx, path, authorization, body)
	// The peer can close an idle connection while the request is in flight, and the CA can be rotated.
	closed := reused && ctx.Err() == nil && (err != nil || r.status == http.StatusRequestTimeout)
	if closed {
		r, err = newConnection(base, c.trust.Load()).exchange(ctx, path, authorization, body)
	}
	if isUntrusted(err) && c.caFile != "" && c.loadCAs() == nil {
		r, err = newConnection(base, c.trust.Load()).exchange(ctx, path, authorization, body)
	}
	if err == nil {
		r.retried = closed
	}
	return r, err
}

// exchange makes one request, and then returns the connection to the pool or closes it.
func (conn *connection) exchange(ctx context.Context, path, authorization string, body *request) (*response, error) {
	r, err := conn.roundTrip(ctx, path, authorization, body)
	failed := err != nil || r.status >= 500 || r.status == http.StatusRequestTimeout ||
		path == pollPath && (r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed)
	if !failed && r.events == nil {
		connections.put(conn)
		return r, nil
	}
	conn.CloseIdleConnections() // For an event stream, this takes effect at its end.
	if failed && ctx.Err() != context.Canceled {
		// One URL can lead to several gateways, and a retry must be able to reach another.
		connections.discard(conn.base)
	}
	return r, err
}

func (conn *connection) roundTrip(ctx context.Context, path, authorization string, body *request) (*response, error) {
	method, data := http.MethodGet, new(bytes.Buffer)
	if body != nil {
		method = http.MethodPost
		if err := json.NewEncoder(data).Encode(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, conn.base+path, data)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "holdfast-go/2.0.0")
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	r := &response{sent: now()}
	left := forever
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	conn.end.Store(int64(r.sent + left))
	res, err := conn.RoundTrip(req)
	if err != nil {
		// At the deadline, the Transport does not wait for the error of dial.
		if name := conn.unresolved.Load(); name != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = name.timeoutError()
		}
		return nil, err
	}
	r.status = res.StatusCode
	if r.status == http.StatusOK && strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		r.events = res.Body
		return r, nil
	}
	defer res.Body.Close()
	content, err := io.ReadAll(io.LimitReader(res.Body, 16<<20))
	if err != nil {
		return nil, err
	}
	_ = json.Unmarshal(content, r) // A proxy's error page is not JSON.
	if path == pollPath {
		_ = json.Unmarshal(content, &r.poll)
		if json.Unmarshal([]byte(res.Header.Get("Holdfast-Grant")), &r.grant) != nil {
			r.grant = grantFields{}
		}
	}
	seconds, _ := strconv.ParseUint(res.Header.Get("Retry-After"), 10, 16)
	r.retryAfter = time.Duration(seconds) * time.Second
	return r, nil
}
