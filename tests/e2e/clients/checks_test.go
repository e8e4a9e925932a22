// Checks of the Go client that the shared scenarios cannot express. case_client_go.py runs them.
package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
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

func newClient(variable string) *holdfast.Client {
	return must(holdfast.New(holdfast.Config{URL: os.Getenv(variable), Timeout: time.Minute}))
}

func TestContextKeepsValuesButNotCancellation(t *testing.T) {
	type key struct{}
	client := newClient("HOLDFAST_URL")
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

func TestContextStopsWatch(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	watch := newClient("HOLDFAST_URL").Watch(ctx, "watched", holdfast.WatchOptions{})
	must(watch.Next())
	cancel()
	if _, err := watch.Next(); !errors.Is(err, context.Canceled) {
		t.Errorf("Next returned %v", err)
	}
}

// The proxy accepts one note, rejects the others, and breaks the lock at the first renewal without a note.
func TestGatewayThatRejectsNotesStillRenews(t *testing.T) {
	ctx := context.Background()
	lock := must(newClient("DOWNGRADED_URL").Lock(ctx, "downgraded", long))
	if err := lock.SetNote(ctx, "first"); err != nil {
		t.Fatal(err)
	}
	if err := lock.SetNote(ctx, "second"); err == nil || !strings.Contains(err.Error(), "upgrade the gateway") {
		t.Errorf("SetNote returned %v", err)
	}
	<-lock.Context().Done()
	if !strings.Contains(lock.Err().Error(), "renewal without a note") {
		t.Error(lock.Err())
	}
}
