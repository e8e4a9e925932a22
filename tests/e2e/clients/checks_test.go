// Checks of the Go client that the shared scenarios cannot express. case_client_go.py runs them.
package main

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"holdfast.invalid/holdfast"
)

var long = holdfast.Options{TTL: 10 * time.Minute}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newClient() *holdfast.Client {
	return must(holdfast.New(holdfast.Config{URL: os.Getenv("HOLDFAST_URL"), Timeout: time.Minute}))
}

func TestContextKeepsValuesButNotCancellation(t *testing.T) {
	type key struct{}
	client := newClient()
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), key{}, "value"), time.Hour)
	locks := []lease{must(client.Lock(ctx, "a", long)), must(client.LockAll(ctx, []string{"b", "c"}, long))}
	cancel()
	for _, lock := range locks {
		held := lock.Context()
		if _, hasDeadline := held.Deadline(); hasDeadline || held.Err() != nil || held.Value(key{}) != "value" {
			t.Errorf("held lock: deadline %v, error %v, value %v", hasDeadline, held.Err(), held.Value(key{}))
		}
		if err := lock.Release(); err != nil || held.Err() == nil {
			t.Errorf("Release returned %v, and the context's error is %v", err, held.Err())
		}
		if err := lock.SetNote(context.Background(), "late"); !errors.Is(err, holdfast.ErrReleased) {
			t.Errorf("SetNote after Release returned %v", err)
		}
	}
}

func TestRenewalsSurviveFailuresOfTokenFunc(t *testing.T) {
	failures := map[string]func(context.Context){
		"panic":  func(context.Context) { panic("no token") },
		"Goexit": func(context.Context) { runtime.Goexit() },
		"hang":   func(ctx context.Context) { <-ctx.Done() },
	}
	for name, fail := range failures {
		fail := fail
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var calls atomic.Int32
			renewed := make(chan struct{}, 100)
			gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/locks/renew" {
					if r.Header.Get("Authorization") == "Bearer first" {
						w.WriteHeader(http.StatusUnauthorized)
						return
					}
					renewed <- struct{}{}
				}
				_, _ = io.WriteString(w, `{"lock_acquired": true, "renewed": true, "released": true, "token": 1,
					"expires_from_request_ms": 12000}`)
			}))
			defer gateway.Close()
			token := func(ctx context.Context) (string, error) {
				switch calls.Add(1) {
				case 1:
					return "first", nil
				case 2:
					fail(ctx)
					return "", ctx.Err()
				}
				return "second", nil
			}
			client := must(holdfast.New(holdfast.Config{URL: gateway.URL, TokenFunc: token}))
			lock := must(client.Lock(context.Background(), "a", holdfast.Options{TTL: 12 * time.Second}))
			select {
			case <-renewed:
			case <-lock.Context().Done():
			}
			if err := lock.Release(); err != nil {
				t.Error(err)
			}
		})
	}
}

// SetNote renews the lock, so it must not retry after a release, even one that failed.
func TestFailedReleaseStopsSetNote(t *testing.T) {
	renewing := make(chan struct{}, 1)
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/locks/acquire":
			_, _ = io.WriteString(w, `{"lock_acquired": true, "token": 1, "expires_from_request_ms": 600000}`)
		case "/locks/renew":
			select {
			case renewing <- struct{}{}:
			default:
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer gateway.Close()
	client := must(holdfast.New(holdfast.Config{URL: gateway.URL, Timeout: time.Hour}))
	lock, result := must(client.Lock(context.Background(), "job", long)), make(chan error, 1)
	go func() { result <- lock.SetNote(context.Background(), "text") }()
	<-renewing
	_ = lock.Release()
	select {
	case err := <-result:
		if !errors.Is(err, holdfast.ErrReleased) {
			t.Errorf("SetNote returned %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("SetNote still retries")
	}
}

func TestOnlyClientsWithTheSameCAsShareConnections(t *testing.T) {
	var accepted atomic.Int32
	gateway := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, `{"version": 1}`)
	}))
	gateway.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			accepted.Add(1)
		}
	}
	gateway.StartTLS()
	defer gateway.Close()
	ctx, config := context.Background(), holdfast.Config{URL: gateway.URL, CAFile: t.TempDir() + "/ca.crt"}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: gateway.Certificate().Raw})
	must(0, os.WriteFile(config.CAFile, certificate, 0o600))
	for i := 0; i < 50; i++ {
		must(must(holdfast.New(config)).Get(ctx, "job"))
	}
	before, client := accepted.Load(), must(holdfast.New(config))
	client.Close()
	if must(client.Get(ctx, "job")); before > 5 || accepted.Load() == before {
		t.Errorf("%d connections before Close, and %d after the next request", before, accepted.Load())
	}
	if _, err := must(holdfast.New(holdfast.Config{URL: gateway.URL})).Get(ctx, "job"); err == nil {
		t.Error("a client used a connection to a gateway that it does not trust")
	}
}

func TestPanicStopsRenewalsOfRunOnce(t *testing.T) {
	var held *holdfast.Lock
	defer func() {
		if cause := recover(); cause != "failed" || !errors.Is(held.Err(), holdfast.ErrReleased) {
			t.Errorf("recovered %v, and the lock's error is %v", cause, held.Err())
		}
	}()
	options := holdfast.OnceOptions{AtLeast: time.Hour}
	must(newClient().RunOnce(context.Background(), "once", options, func(lock *holdfast.Lock) error {
		held = lock
		panic("failed")
	}))
}

func TestContextStopsWatch(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	watch := newClient().Watch(ctx, "watched", holdfast.WatchOptions{})
	must(watch.Next())
	cancel()
	if _, err := watch.Next(); !errors.Is(err, context.Canceled) {
		t.Errorf("Next returned %v", err)
	}
}
