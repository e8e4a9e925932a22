package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

var errDetached = fmt.Errorf("%w for adoption by Detach", ErrReleased)

const uncertainMax = 1024

// uncertain has the adopter IDs of failed adoptions. Only the same ID can repeat one that took effect.
var uncertain struct {
	sync.Mutex
	ids map[string]string
}

// swapUncertain stores the adopter ID for a hold, or removes it if id is empty, and returns the previous one.
func swapUncertain(name string, token int64, id string) string {
	uncertain.Lock()
	defer uncertain.Unlock()
	key := fmt.Sprint(token, " ", name)
	previous := uncertain.ids[key]
	if uncertain.ids == nil || len(uncertain.ids) >= uncertainMax {
		uncertain.ids = map[string]string{}
	}
	if uncertain.ids[key] = id; id == "" {
		delete(uncertain.ids, key)
	}
	return previous
}

// Detach renews the lease for ttl (0: its usual TTL) and then stops renewing it, so that another
// process can adopt it within that time. Afterwards the lock behaves as if it had been released, and
// Release and Detach do nothing. After an error other than ErrLost or ErrReleased, the lock is still
// held and renewed. An adopted lock is lost if the request gets no response.
func (l *lease) Detach(ctx context.Context, ttl time.Duration) error {
	ttl, err := checkTTL(ttl, l.ttl)
	if err != nil {
		return fmt.Errorf("cannot detach %q: %w", l.members[0].hold.LockID, err)
	}
	err = l.renewNow(ctx, "detach", func(ctx context.Context, m *member, end time.Duration) error {
		r, err := l.renew(ctx, m, ttl, request{Handover: "detach", Adopter: l.adopter, Note: l.note}, end)
		if l.adopter != "" && err != nil && (r == nil || r.retried || r.status < 400) {
			l.inDoubt.Store(true)
			cause := errors.New("a detach got no response, so another process may have adopted it")
			_, err = l.update(func() { l.err = m.loss(cause) })
		}
		return err
	}, func() { l.err = errDetached })
	if err == errDetached {
		return nil
	}
	return err
}

// Adopt takes over a lock that a client with the same gateway user has detached, and renews it for
// ttl (0: 30 seconds) from now on. The token stays the same. The error wraps ErrLost if owner does not
// hold name with that token, and ErrBusy if another call has adopted the lock and not detached it. A
// call that fails does not release the lock, and this process can repeat it.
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
	if l.adopter = swapUncertain(name, token, ""); l.adopter == "" {
		l.adopter = l.id
	}
	grant, err := l.sendAdoption(ctx)
	if err == nil {
		return l.start(ctx, grant), nil
	}
	if !errors.Is(err, ErrBusy) && !errors.Is(err, ErrLost) {
		swapUncertain(name, token, l.adopter)
	}
	return nil, err
}

func (l *lease) sendAdoption(ctx context.Context) (*response, error) {
	c, body := l.client, l.members[0].hold
	body.TTL, body.Handover, body.Adopter = l.ttl.Seconds(), "adopt", l.adopter
	for end := now() + c.timeout; now() < end; {
		r, err := c.call(ctx, "/locks/renew", &body, end, callOptions{kind: kindConfirm})
		switch {
		case err != nil:
			return nil, err
		case r.Type == held:
			return nil, fmt.Errorf("%w: %v", ErrBusy, r.err())
		case r.status == http.StatusConflict:
			return nil, fmt.Errorf("%w: %v", ErrLost, r.err())
		case !r.renews(body.Token):
			return nil, r.err()
		case r.expiry()-now() >= l.ttl/2:
			return r, nil
		}
	}
	return nil, errSlowGrants
}
