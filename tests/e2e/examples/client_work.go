// Accompanies a client library's example. tests/e2e/lib/example_table.py describes the protocol.
package main

import (
	"fmt"
	"os"
	"strconv"
	"time"
)

var lockName = os.Getenv("LOCK")

func waitSeconds() time.Duration {
	seconds, _ := strconv.Atoi(os.Getenv("WAIT_S"))
	return time.Duration(seconds)
}

func work(token string) {
	fmt.Println("begin", token)
	if order, err := os.ReadFile("control"); err != nil || len(order) > 0 {
		panic("the work failed")
	}
}
