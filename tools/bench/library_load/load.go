// The Go loads of tools/bench/libraries.py. libraries_bench/worker.py describes the input and output.
package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast.invalid/holdfast"
)

const (
	slots      = 10
	contenders = 16
	// The first holds are long, so that the queue fills and a second holder would overlap.
	firstHolds = 2 * time.Millisecond
)

var (
	ctx  = context.Background()
	name = fmt.Sprint("bench/", os.Getpid())
)

type request struct {
	LockID  string `json:"lock_id"`
	OwnerID string `json:"owner_id"`
	TTL     int    `json:"ttl,omitempty"`
	Token   int64  `json:"token,omitempty"`
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// bare returns a function that makes one cycle with net/http.
func bare(url string) func() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("CA_FILE"))))
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	post := func(path string, body request) int64 {
		body.LockID, body.OwnerID = name, "bare"
		response := must(client.Post(url+path, "application/json", bytes.NewReader(must(json.Marshal(body)))))
		defer response.Body.Close()
		text := must(io.ReadAll(response.Body))
		if response.StatusCode != http.StatusOK {
			log.Fatalf("POST %s failed with status %d: %s", path, response.StatusCode, text)
		}
		var result struct{ Token int64 }
		check(json.Unmarshal(text, &result))
		return result.Token
	}
	return func() { post("/locks/release", request{Token: post("/locks/acquire", request{TTL: 30})}) }
}

func cycles(seconds float64, cycle func()) []any {
	start, count := time.Now(), 0
	for ; count == 0 || time.Since(start).Seconds() < seconds; count++ {
		cycle()
	}
	return []any{count, time.Since(start).Seconds()}
}

func handoffs(client *holdfast.Client, amount int64) (numbers []any) {
	var holds atomic.Int64
	origin, results := time.Now(), make(chan []any)
	for i := 0; i < contenders; i++ {
		go func(contender int) {
			var own []any
			for holds.Load() < amount {
				lock := must(client.Lock(ctx, name, holdfast.Options{Wait: time.Hour}))
				start := time.Since(origin).Seconds()
				if holds.Add(1) <= contenders {
					time.Sleep(firstHolds)
				}
				own = append(own, contender, start, time.Since(origin).Seconds())
				check(lock.Release())
			}
			results <- own
		}(i)
	}
	for i := 0; i < contenders; i++ {
		numbers = append(numbers, <-results...)
	}
	return numbers
}

func waiters(client *holdfast.Client, tasks int) []any {
	start := time.Now()
	other := must(client.Lock(ctx, name+"-other", holdfast.Options{TTL: 3 * time.Second}))
	var group sync.WaitGroup
	group.Add(tasks)
	for i := 0; i < tasks; i++ {
		go func() {
			defer group.Done()
			lock := must(client.Lock(ctx, name, holdfast.Options{Limit: slots, Wait: time.Hour}))
			time.Sleep(time.Millisecond)
			check(lock.Release())
		}()
	}
	group.Wait()
	check(other.Release()) // Fails if the tasks have starved its renewals.
	return []any{tasks, time.Since(start).Seconds()}
}

func main() {
	mode, url := os.Args[1], os.Args[2]
	client := must(holdfast.New(holdfast.Config{URL: url, CAFile: os.Getenv("CA_FILE")}))
	cycle := map[string]func(){
		"bare":    bare(url),
		"library": func() { check(must(client.Lock(ctx, name, holdfast.Options{})).Release()) },
	}[mode]
	workloads := map[string]func(float64) []any{
		"cycles":   func(seconds float64) []any { return cycles(seconds, cycle) },
		"handoffs": func(holds float64) []any { return handoffs(client, int64(holds)) },
		"waiters":  func(tasks float64) []any { return waiters(client, int(tasks)) },
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		workload, amount, _ := strings.Cut(lines.Text(), " ")
		fmt.Println(workloads[workload](must(strconv.ParseFloat(amount, 64)))...)
	}
}
