// Run an hourly job on only one host. Schedule this program on every host.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"holdfast.invalid/holdfast"
)

func report(lock *holdfast.Lock) error {
	fmt.Println("ran", lock.Token()) // Do the job's work here.
	return nil
}

func run(ctx context.Context, client *holdfast.Client) error {
	// The lock stays held for ten minutes, so a host whose clock is late skips the job.
	// A host that was paused skips it because the hour is claimed.
	options := holdfast.OnceOptions{AtLeast: 10 * time.Minute, Every: time.Hour}
	ran, err := client.RunOnce(ctx, "jobs/report", options, report)
	if err == nil && !ran {
		fmt.Println("skipped")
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
