package holdfast

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	idleMax      = 128
	idleTimeout  = 30 * time.Second       // Below the usual timeouts of NAT devices and load balancers.
	addressDelay = 250 * time.Millisecond // Time until the next address of a name is also tried (RFC 8305).
)

// trustStore is the content of a CA file. The zero value selects the system's CAs.
type trustStore struct {
	pem   string
	roots *x509.CertPool
}

// loadCAs reads the CA file. After an error, the previous CAs remain in use.
func (c *Client) loadCAs() error {
	pem, err := os.ReadFile(c.caFile)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%q has no PEM certificates", c.caFile)
	}
	c.trust.Store(&trustStore{string(pem), roots})
	return nil
}

// isUntrusted reports whether certificate verification failed. Go 1.19 has no common type for these errors.
func isUntrusted(err error) bool {
	return err != nil && (errors.As(err, new(x509.UnknownAuthorityError)) || errors.As(err, new(x509.HostnameError)) ||
		errors.As(err, new(x509.CertificateInvalidError)) || errors.As(err, new(x509.SystemRootsError)))
}

// connection serves one request at a time, and reconnects if its socket was closed while idle.
//
// Each connection is a Transport of its own. A shared Transport starts surplus dials under load, and
// its only limit would make renewals wait behind other requests.
type connection struct {
	*http.Transport
	base, pem string
	idleSince time.Duration

	end        atomic.Int64             // The time limit of the request, which newer versions of Go hide from dial.
	unresolved atomic.Pointer[hostName] // Set until dial has an address.
}

func newConnection(base string, trust *trustStore) *connection {
	conn := &connection{base: base, pem: trust.pem}
	conn.Transport = &http.Transport{
		DialContext:         conn.dial,
		TLSClientConfig:     &tls.Config{RootCAs: trust.roots},
		TLSHandshakeTimeout: attemptMax,
		IdleConnTimeout:     idleTimeout,
	}
	return conn
}

// connectionPool holds idle connections. Client.call limits the number of busy ones.
type connectionPool struct {
	mu   sync.Mutex
	idle []*connection // The oldest is first.
}

// All clients share one pool, so that a program that creates a client for each lock leaks no sockets.
var connections connectionPool

// take returns the newest idle connection to a gateway that was verified with the same CAs, or nil.
func (p *connectionPool) take(base string, trust *trustStore) *connection {
	oldest := now() - idleTimeout // The timer of the Transport stops during suspend.
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := len(p.idle) - 1; i >= 0 && p.idle[i].idleSince > oldest; i-- {
		if conn := p.idle[i]; conn.base == base && conn.pem == trust.pem {
			p.idle = append(p.idle[:i], p.idle[i+1:]...)
			return conn
		}
	}
	return nil
}

func (p *connectionPool) put(conn *connection) {
	conn.idleSince = now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle = append(p.idle, conn); len(p.idle) > idleMax {
		go p.idle[0].CloseIdleConnections() // Closing a TLS connection can block.
		p.idle = p.idle[1:]
	}
}

// discard closes the idle connections to a gateway.
func (p *connectionPool) discard(base string) {
	var kept, discarded []*connection
	p.mu.Lock()
	for _, conn := range p.idle {
		if conn.base == base {
			discarded = append(discarded, conn)
		} else {
			kept = append(kept, conn)
		}
	}
	p.idle = kept
	p.mu.Unlock()
	for _, conn := range discarded {
		conn.CloseIdleConnections()
	}
}

// Close closes the idle connections to the client's gateways, which otherwise close after 30
// seconds. It releases no lock, and the client remains usable.
func (c *Client) Close() {
	for _, base := range c.urls {
		connections.discard(base)
	}
}

func (conn *connection) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptMax)
	defer cancel()
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	name := nameOf(host)
	conn.unresolved.Store(name)
	ips, err := name.resolve(ctx, time.Duration(conn.end.Load())-now())
	if err != nil {
		return nil, err
	}
	conn.unresolved.Store(nil)
	return dialAny(ctx, network, ips, port)
}

// dialAny returns the first connection that one of the addresses accepts. net.Dialer would wait for
// seconds at an address that drops packets. The caller must cancel ctx, which stops the other attempts.
func dialAny(ctx context.Context, network string, ips []net.IPAddr, port string) (_ net.Conn, err error) {
	for i, ip := range ips { // The other address family comes second, because a whole family can be unreachable.
		if (ip.IP.To4() == nil) != (ips[0].IP.To4() == nil) {
			ips[1], ips[i] = ip, ips[1]
			break
		}
	}
	connected, failed := make(chan net.Conn), make(chan error, len(ips))
	connect := func(ip net.IPAddr) {
		conn, err := new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(ip.String(), port))
		if err != nil {
			failed <- err
			return
		}
		select {
		case connected <- conn:
		case <-ctx.Done():
			conn.Close()
			failed <- ctx.Err()
		}
	}
	for started, failures := 0, 0; failures < len(ips); {
		if started < len(ips) {
			go connect(ips[started])
			started++
		}
		select {
		case conn := <-connected:
			return conn, nil
		case err = <-failed:
			failures++
		case <-time.After(addressDelay):
		}
	}
	return nil, err
}
