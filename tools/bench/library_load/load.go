// The Go loads of tools/bench/libraries.py. libraries_bench/measure.py describes the input and output.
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
	"sync"
	"syscall"
	"time"

	"holdfast.invalid/holdfast"
)

const slots = 10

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

func repeat(seconds float64, cycle func()) (cycles int) {
	for start := time.Now(); cycles == 0 || time.Since(start).Seconds() < seconds; cycles++ {
		cycle()
	}
	return cycles
}

func waiters(client *holdfast.Client, tasks int) int {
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
	return tasks
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func main() {
	mode, url := os.Args[1], os.Args[2]
	client := must(holdfast.New(holdfast.Config{URL: url, CAFile: os.Getenv("CA_FILE")}))
	bareCycle := bare(url)
	libraryCycle := func() { check(must(client.Lock(ctx, name, holdfast.Options{})).Release()) }
	run := map[string]func(float64) int{
		"bare":    func(seconds float64) int { return repeat(seconds, bareCycle) },
		"library": func(seconds float64) int { return repeat(seconds, libraryCycle) },
		"waiters": func(tasks float64) int { return waiters(client, int(tasks)) },
	}[mode]
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		start, cpu := time.Now(), cpuSeconds()
		cycles := run(must(strconv.ParseFloat(lines.Text(), 64)))
		fmt.Println(cycles, time.Since(start).Seconds(), cpuSeconds()-cpu)
	}
}
