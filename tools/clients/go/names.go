package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	lookupPatience = time.Second      // Age of a lookup at which new connections use the known addresses.
	lookupInterval = 30 * time.Second // Interval of the background lookups while a client sends requests.
)

// hostName has the last known addresses of a gateway's name. They never expire, because a held lock
// must survive a DNS outage of any length.
type hostName struct {
	host    string
	literal bool // The host is an IP address, which needs no lookup.

	mu     sync.Mutex
	known  []net.IPAddr
	latest *lookup
}

type lookup struct {
	started time.Duration
	done    chan struct{}
	err     error // Valid after done is closed.
}

var hostNames sync.Map // All clients share the names, by host.

func nameOf(host string) *hostName {
	name := &hostName{host: host}
	if ip, err := netip.ParseAddr(host); err == nil {
		name.literal, name.known = true, []net.IPAddr{{IP: ip.AsSlice(), Zone: ip.Zone()}}
	}
	shared, _ := hostNames.LoadOrStore(host, name)
	return shared.(*hostName)
}

// lookUp starts a lookup, unless one is in flight or is younger than interval. It returns the latest one.
func (n *hostName) lookUp(interval time.Duration) *lookup {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.latest; l != nil {
		select {
		case <-l.done:
			if now()-l.started < interval {
				return l
			}
		default:
			return l
		}
	}
	l := &lookup{started: now(), done: make(chan struct{})}
	n.latest = l
	go func() {
		defer close(l.done)
		// The lookup outlives its callers, so that the reply of a slow DNS server still updates the addresses.
		ips, err := net.DefaultResolver.LookupIPAddr(context.Background(), n.host)
		if l.err = err; err == nil && len(ips) == 0 {
			l.err = errors.New("the name has no address")
		}
		if l.err == nil {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.known = ips
		}
	}()
	return l
}

// addresses returns a copy of the known addresses.
func (n *hostName) addresses() []net.IPAddr {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append([]net.IPAddr(nil), n.known...)
}

func (n *hostName) timeoutError() error { return fmt.Errorf("DNS lookup of %s timed out", n.host) }

// resolve returns the present addresses, or the known ones if the lookup fails or is slow. left is
// the time that remains for the request.
func (n *hostName) resolve(ctx context.Context, left time.Duration) ([]net.IPAddr, error) {
	if n.literal {
		return n.addresses(), nil
	}
	l := n.lookUp(0)
	if len(n.addresses()) > 0 { // Half of the time remains for the connection and the request.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, clamp(l.started+lookupPatience-now(), 0, left/2))
		defer cancel()
	}
	err := n.timeoutError()
	select {
	case <-l.done:
		err = fmt.Errorf("DNS lookup of %s failed: %w", n.host, l.err)
	case <-ctx.Done():
	}
	if ips := n.addresses(); len(ips) > 0 {
		return ips, nil
	}
	return nil, err
}

// refreshNames looks up the names of all gateways in the background, so that a failover works
// during a DNS outage.
func (c *Client) refreshNames() {
	for _, name := range c.names {
		if !name.literal {
			name.lookUp(lookupInterval)
		}
	}
}
