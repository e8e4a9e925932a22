// Runs docs/examples/hold.go as a service. tests/e2e/lib/example_table.py describes the protocol.
package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"time"
)

func work(token uint64, check func() error) error {
	if err := check(); err != nil {
		return err
	}
	fmt.Println("begin", token)
	order, err := os.ReadFile("control")
	time.Sleep(time.Millisecond)
	fmt.Println("end", token)
	switch string(order) {
	case "c":
		runtime.Goexit()
	case "l":
		for ; err == nil; err = check() {
			time.Sleep(10 * time.Millisecond)
		}
	case "f":
		return errors.New("the work failed")
	}
	return err
}

func main() {
	debug.SetGCPercent(-1) // A finalizer would hide a leaked descriptor.
	tasks, _ := strconv.Atoi(os.Args[1])
	rounds, _ := strconv.Atoi(os.Args[2])
	var group sync.WaitGroup
	group.Add(tasks)
	for i := 0; i < tasks; i++ {
		go func() {
			defer group.Done()
			for round := 0; round < rounds; round++ {
				if err := withLock("job", work); err != nil {
					fmt.Println("error", err)
				}
			}
		}()
	}
	group.Wait()
	fmt.Println("idle")
	fmt.Scanln()
}
