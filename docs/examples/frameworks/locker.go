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
	Every     time.Duration // The period of the jobs. Each runs at most once in a period.
	Offset    time.Duration // When a period starts, after the multiples of Every in Unix time.
}

// Lock acquires the lock of a job without waiting. After an error, gocron skips the run.
func (l Locker) Lock(_ context.Context, job string) (gocron.Lock, error) {
	if l.Every == 0 { // gocron starts an overdue job after a pause, and does not pass its scheduled time.
		err := errors.New("cannot lock " + job + ": a paused host could repeat a run: set Locker.Every to the job's period")
		log.Print(err)
		return nil, err
	}
	options := holdfast.Options{AtLeast: l.AtLeast, Every: l.Every, Offset: l.Offset}
	// gocron cancels its context at shutdown, when the job may still be running and need the lock.
	lock, err := l.Client.Lock(context.Background(), l.Directory+"/"+holdfast.Key(job), options)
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
