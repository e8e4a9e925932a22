package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

var errDetached = fmt.Errorf("%w for adoption by Detach", ErrReleased)

// Detach renews the lease for ttl (0: its usual TTL) and then stops renewing it, so that another
// process can adopt it within that time. Afterwards the lock behaves as if it had been released, and
// Release and Detach do nothing. After an error other than ErrLost or ErrReleased, the lock is still
// held and renewed.
func (l *lease) Detach(ctx context.Context, ttl time.Duration) error {
	ttl, err := checkTTL(ttl, l.ttl)
	if err != nil {
		return fmt.Errorf("cannot detach %q: %w", l.members[0].hold.LockID, err)
	}
	err = l.renewNow(ctx, "detach", func(ctx context.Context, m *member, end time.Duration) error {
		return l.renewWithNote(ctx, m, ttl, end)
	}, func() { l.err = errDetached })
	if err == errDetached {
		return nil
	}
	return err
}

// Adopt takes over a lock that a client with the same gateway user has detached, and renews it for
// ttl (0: 30 seconds) from now on. The token stays the same. The error wraps ErrLost if owner does not
// hold name with that token. A call that fails neither acquires nor releases the lock.
func (c *Client) Adopt(ctx context.Context, name, owner string, token int64, ttl time.Duration) (*Lock, error) {
	l, err := c.adopt(ctx, name, owner, token, ttl)
	if err != nil {
		return nil, fmt.Errorf("cannot adopt %q: %w", name, err)
	}
	return &Lock{l}, nil
}

func (c *Client) adopt(ctx context.Context, name, owner string, token int64, ttl time.Duration) (*lease, error) {
	if owner == "" || token < 1 { // A renewal without a token would match any hold of the owner.
		return nil, errors.New("invalid owner or token: pass the Owner and Token of the detached lock")
	}
	l, err := c.newLease([]string{name}, owner, ttl)
	if err != nil {
		return nil, err
	}
	l.members[0].hold.Token = token
	body := l.members[0].hold
	body.TTL = l.ttl.Seconds()
	for end := now() + c.timeout; now() < end; {
		r, err := c.call(ctx, "/locks/renew", &body, end, callOptions{kind: kindConfirm})
		switch {
		case err != nil:
			return nil, err
		case r.status == http.StatusConflict:
			return nil, fmt.Errorf("%w: %v", ErrLost, r.err())
		case !r.renews(token):
			return nil, r.err()
		case r.expiry()-now() >= l.ttl/2:
			return l.start(ctx, r), nil
		}
	}
	return nil, errSlowGrants
}
