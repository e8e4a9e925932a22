package main

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/go-co-op/gocron/v2"
	"holdfast.invalid/holdfast"
)

// Locker is a distributed locker for gocron. It logs errors, because gocron discards them by default.
type Locker struct {
	Client    *holdfast.Client
	Directory string
	AtLeast   time.Duration // The minimum time for which a run holds its lock.
}

// Lock acquires the lock of a job without waiting. After an error, gocron skips the run.
func (l Locker) Lock(_ context.Context, job string) (gocron.Lock, error) {
	// gocron cancels its context at shutdown, when the job may still be running and need the lock.
	name := l.Directory + "/" + holdfast.Key(job)
	lock, err := l.Client.Lock(context.Background(), name, holdfast.Options{AtLeast: l.AtLeast})
	if err != nil {
		if !errors.Is(err, holdfast.ErrBusy) {
			log.Print(err)
		}
		return nil, err
	}
	return jobLock{lock}, nil
}

type jobLock struct{ lock *holdfast.Lock }

func (j jobLock) Unlock(context.Context) error {
	err := j.lock.Release()
	if err != nil {
		log.Print(err)
	}
	return err
}
