// Leader election. Usage: leader ADDRESS
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"holdfast.invalid/holdfast"
)

const name = "service/leader"

func follow(watch *holdfast.Watch) {
	for state, err := watch.Next(); err == nil; state, err = watch.Next() {
		if leader := state.Locks[name]; !state.Current {
			fmt.Println("leader unknown")
		} else if leader == nil || leader.Note == "" {
			fmt.Println("leader none")
		} else {
			fmt.Println("leader", leader.Note)
		}
	}
}

func campaign(ctx context.Context, client *holdfast.Client, address string) error {
	lock, err := client.Lock(ctx, name, holdfast.Options{TTL: 10 * time.Second, Wait: time.Hour})
	if err != nil {
		return err
	}
	defer lock.Release()
	if err := lock.SetNote(ctx, address); err != nil {
		return err
	}
	fmt.Println("leading", lock.Token())
	select { // Do the leader's work here.
	case <-lock.Context().Done():
	case <-ctx.Done():
	}
	return lock.Err()
}

func main() {
	client, err := holdfast.New(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go follow(client.Watch(ctx, name, holdfast.WatchOptions{}))
	for {
		switch err := campaign(ctx, client, os.Args[1]); {
		case ctx.Err() != nil:
			return
		case errors.Is(err, holdfast.ErrLost):
			fmt.Println("lost")
		case !errors.Is(err, holdfast.ErrBusy) && !errors.Is(err, holdfast.ErrUnavailable):
			log.Fatal(err)
		}
	}
}
