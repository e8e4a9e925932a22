// Keep a lock across two CI stages.
//
//	lease=$(handover)    # The first stage prints OWNER TOKEN.
//	handover $lease      # The second stage adopts the lock and releases it.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"holdfast.invalid/holdfast"
)

const name = "deploy/staging"

func firstStage(ctx context.Context, client *holdfast.Client) error {
	lock, err := client.Lock(ctx, name, holdfast.Options{Wait: 10 * time.Minute})
	if err != nil {
		return err
	}
	defer lock.Release() // Does nothing after a successful Detach.
	// The second stage must start within ten minutes.
	if err := lock.Detach(ctx, 10*time.Minute); err != nil {
		return err
	}
	fmt.Println(lock.Owner(), lock.Token())
	return nil
}

func secondStage(ctx context.Context, client *holdfast.Client, owner string, token int64) error {
	lock, err := client.Adopt(ctx, name, owner, token, 30*time.Second)
	if err != nil {
		return err
	}
	fmt.Println("adopted", lock.Token())
	return lock.Release()
}

func run(ctx context.Context, client *holdfast.Client) error {
	if len(os.Args) == 1 {
		return firstStage(ctx, client)
	}
	if len(os.Args) != 3 {
		return errors.New("usage: handover [OWNER TOKEN]")
	}
	token, err := strconv.ParseInt(os.Args[2], 10, 64)
	if err != nil {
		return fmt.Errorf("invalid token: %w", err)
	}
	return secondStage(ctx, client, os.Args[1], token)
}

func main() {
	client, err := holdfast.New(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if err := run(context.Background(), client); err != nil {
		log.Fatal(err)
	}
}
