// Take a slot of a semaphore, and show how many are in use.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"holdfast.invalid/holdfast"
)

func run(ctx context.Context, client *holdfast.Client) error {
	slot, err := client.Lock(ctx, "api/calls", holdfast.Options{Limit: 5, Wait: 10 * time.Minute})
	if err != nil {
		return err
	}
	defer slot.Release()
	info, err := client.Get(ctx, "api/calls")
	if info != nil {
		fmt.Println(len(info.Holders), "of", info.Limit, "slots in use")
	}
	return err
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
