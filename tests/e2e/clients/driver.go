// Drives the Go client for case_clients.py, which describes the protocol.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"time"

	"holdfast.invalid/holdfast"
)

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func run() error {
	var job struct {
		Names                                                        []string
		Op, Name, Note, Token, TokenFile, Username, Password, CAFile string
		TTL, Wait, Timeout                                           float64
		Waits                                                        []float64
		Shared, Prefix                                               bool
		Limit                                                        int
	}
	if err := json.Unmarshal([]byte(os.Args[1]), &job); err != nil {
		return err
	}
	config := holdfast.Config{
		Token: job.Token, Username: job.Username, Password: job.Password, CAFile: job.CAFile, Timeout: seconds(job.Timeout),
	}
	if job.TokenFile != "" {
		config.TokenFunc = func(context.Context) (string, error) {
			token, err := os.ReadFile(job.TokenFile)
			return string(token), err
		}
	}
	client, err := holdfast.New(config)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	options := holdfast.Options{
		TTL: seconds(job.TTL), Wait: seconds(job.Wait), Shared: job.Shared, Limit: job.Limit, Note: job.Note,
	}
	switch job.Op {
	case "get":
		info, err := client.Get(ctx, job.Name)
		if err != nil {
			return err
		} else if info == nil {
			return printJSON("info", nil)
		}
		return printJSON("info", object{"name": info.Name, "holders": holders(info)})
	case "watch":
		return follow(client.Watch(ctx, job.Name, holdfast.WatchOptions{Prefix: job.Prefix}))
	case "contend":
		results := make(chan error)
		for _, wait := range job.Waits {
			options.Wait = seconds(wait)
			go func(options holdfast.Options) {
				lock, err := client.Lock(ctx, job.Name, options)
				if err == nil {
					err = lock.Release()
				}
				results <- err
			}(options)
		}
		for range job.Waits {
			report(<-results, "released")
		}
		_, err := io.ReadAll(os.Stdin)
		return err
	case "lock_all":
		set, err := client.LockAll(ctx, job.Names, options)
		if err != nil {
			return err
		}
		var tokens []string
		for _, name := range job.Names {
			tokens = append(tokens, fmt.Sprint(set.Tokens()[name]))
		}
		return hold(set, strings.Join(tokens, ","))
	}
	lock, err := client.Lock(ctx, job.Name, options)
	if err != nil {
		return err
	}
	return hold(lock, fmt.Sprint(lock.Token()))
}

type object = map[string]any

func printJSON(word string, value object) error {
	fmt.Print(word, " ")
	return json.NewEncoder(os.Stdout).Encode(value)
}

func holders(info *holdfast.LockInfo) (list []object) {
	for _, h := range info.Holders {
		list = append(list, object{"owner": h.Owner, "token": h.Token, "shared": h.Shared, "note": h.Note})
	}
	return list
}

func follow(watch *holdfast.Watch) error {
	go func() {
		_, _ = io.ReadAll(os.Stdin)
		watch.Close()
	}()
	for {
		state, err := watch.Next()
		if err != nil {
			return err
		}
		locks := object{}
		for name, info := range state.Locks {
			locks[name] = holders(info)
		}
		if err := printJSON("state", object{"current": state.Current, "locks": locks}); err != nil {
			return err
		}
	}
}

type lease interface {
	Owner() string
	Context() context.Context
	Err() error
	SetNote(context.Context, string) error
	Release() error
}

func hold(lock lease, tokens string) error {
	fmt.Println("held", tokens, lock.Owner())
	go func() {
		<-lock.Context().Done()
		if errors.Is(lock.Err(), holdfast.ErrLost) {
			fmt.Println("lost")
		}
	}()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if command, text, _ := strings.Cut(lines.Text(), " "); command == "note" {
			report(lock.SetNote(context.Background(), text), "noted")
		}
	}
	report(lock.Release(), "released")
	return nil
}

func main() {
	if err := run(); err != nil {
		report(err, "")
	}
}

func report(err error, success string) {
	rejected := &holdfast.StatusError{}
	switch {
	case err == nil:
		fmt.Println(success)
	case errors.Is(err, holdfast.ErrClosed):
		fmt.Println("closed")
	case errors.Is(err, holdfast.ErrBusy):
		fmt.Println("error busy", err)
	case errors.Is(err, holdfast.ErrLost):
		fmt.Println("error lost", err)
	case errors.Is(err, holdfast.ErrUnavailable):
		fmt.Println("error unavailable", err)
	case errors.Is(err, context.Canceled):
		fmt.Println("error aborted", err)
	default:
		errors.As(err, &rejected)
		fmt.Println("error", rejected.Status, err)
	}
}
