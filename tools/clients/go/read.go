package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Holder is one holder of a lock.
type Holder struct {
	Owner  string
	Token  int64
	Shared bool
	Note   string
	// Limit is the number of semaphore slots that the holder requested, or 0.
	Limit int
}

// LockInfo describes a lock with at least one holder. Owner, Token and Note are those of the first.
type LockInfo struct {
	Name    string
	Owner   string
	Token   int64
	Note    string
	Holders []Holder
	// Limit is the number of slots of a semaphore, or 0. If the holders disagree, the smallest applies.
	Limit int
	// ExpiresAt is when the first holder's lock expires unless it is renewed, or zero if that is unknown.
	// Only Get sets it and Waiters, because a watch does not follow renewals or waiters.
	ExpiresAt time.Time
	// Waiters is the number of queued requests.
	Waiters int
}

// Get reads the holders, expiry and number of waiters of the lock name. It returns nil if it has no holder.
func (c *Client) Get(ctx context.Context, name string) (*LockInfo, error) {
	var r *response
	get := func(path string) (_ *response, err error) {
		r, err = c.call(ctx, path, nil, now()+c.timeout, callOptions{kind: kindRead})
		return r, err
	}
	info, err := readLock(get, name)
	if err != nil {
		return nil, fmt.Errorf("cannot read %q: %w", name, err)
	}
	if info != nil {
		info.ExpiresAt, _ = time.Parse(time.RFC3339, r.holds()[0].ExpiresAt)
		info.Waiters = r.Waiters
	}
	return info, nil
}

// getter makes a GET request.
type getter func(path string) (*response, error)

// lockPath leaves the slashes of a name unencoded, because some proxies reject %2F.
func lockPath(name string) string {
	segments := strings.Split(name, "/")
	for i, segment := range segments {
		if segment == "" || segment == "." || segment == ".." { // A proxy would normalize the path to another lock's.
			return "/locks/" + url.PathEscape(name)
		}
		segments[i] = url.PathEscape(segment)
	}
	return "/locks/" + strings.Join(segments, "/")
}

func listPath(prefix string, limit int) string {
	return fmt.Sprintf("/locks?prefix=%s&limit=%d", url.QueryEscape(prefix), limit)
}

// holds omits broken holds, which only keep the lock from moving until their holders have stopped.
func (f lockFields) holds() (holds []lockFields) {
	if len(f.Holds) == 0 {
		f.Holds = []lockFields{f}
	}
	for _, hold := range f.Holds {
		if !hold.Stopping {
			holds = append(holds, hold)
		}
	}
	return holds
}

// info returns nil if the lock has no holder.
func (f lockFields) info() *LockInfo {
	if f.Holds = f.holds(); len(f.Holds) == 0 {
		return nil
	}
	holders := make([]Holder, len(f.Holds))
	for i, hold := range f.Holds {
		holders[i] = Holder{Owner: hold.OwnerID, Token: hold.Version, Shared: hold.Mode == "shared", Limit: hold.Limit}
		if hold.Note != nil {
			holders[i].Note = *hold.Note
		}
	}
	h := holders[0]
	return &LockInfo{Name: f.LockID, Owner: h.Owner, Token: h.Token, Note: h.Note, Holders: holders, Limit: f.Limit}
}

func readLock(get getter, name string) (*LockInfo, error) {
	if name == "" { // The path would be that of the listing.
		return nil, errors.New("the name must not be empty")
	}
	path := lockPath(name)
	if name != "events" && strings.HasSuffix(path, "/events") { // The path would be that of an event stream.
		path = strings.TrimSuffix(path, "/events") + "%2Fevents"
	}
	r, err := get(path)
	if err != nil || r.Type == free {
		return nil, err
	}
	if r.status != http.StatusOK || r.Version == 0 {
		return nil, r.err()
	}
	return r.info(), nil
}

func readPrefix(get getter, prefix string) (map[string]*LockInfo, error) {
	locks := map[string]*LockInfo{}
	for cursor := ""; ; {
		r, err := get(listPath(prefix, 1000) + cursor)
		if err != nil {
			return nil, err
		}
		if r.Locks == nil {
			return nil, r.err()
		}
		for _, lock := range r.Locks {
			if info := lock.info(); info != nil {
				locks[lock.LockID] = info
			}
			// A listing has only the first holder. It escapes invalid UTF-8, and a read does not find the escaped name.
			if lock.HoldCount > 1 {
				if info, err := readLock(get, lock.LockID); err != nil {
					return nil, err
				} else if info != nil {
					locks[lock.LockID] = info
				}
			}
		}
		if r.Cursor == "" {
			return locks, nil
		}
		cursor = "&cursor=" + url.QueryEscape(r.Cursor)
	}
}
