// Take one of three GPUs, and then two of them together.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"holdfast.invalid/holdfast"
)

func run(ctx context.Context, client *holdfast.Client) error {
	gpus, options := []string{"gpu/0", "gpu/1", "gpu/2"}, holdfast.Options{Wait: 10 * time.Minute}
	gpu, err := client.LockAny(ctx, gpus, options)
	if err != nil {
		return err
	}
	fmt.Println("single", gpu.Name(), gpu.Token())
	if err := gpu.Release(); err != nil {
		return err
	}

	// The job holds no GPU until two are free, so two such jobs cannot deadlock.
	pair, err := client.LockAnyN(ctx, gpus, 2, options)
	if err != nil {
		return err
	}
	for name, token := range pair.Tokens() {
		fmt.Println("pair", name, token)
	}
	return pair.Release()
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
