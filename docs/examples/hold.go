// Hold a lock while the work runs. The mount stops the work after a loss.
package main

import (
	"fmt"
	"os"
)

// The error wraps syscall.EAGAIN if the lock stays busy, and syscall.ETIMEDOUT in an outage.
func withLock(name string, work func(token uint64, check func() error) error) error {
	lock, err := os.OpenFile("/locks/.wait=30s/"+name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer lock.Close()
	var token uint64
	if _, err := fmt.Fscan(lock, &token); err != nil {
		return err
	}
	return work(token, lock.Sync)
}
