// Package gocron is a stand-in for gocron 2, which Debian 12 does not have. It runs one job every second.
package gocron

import (
	"context"
	"sync"
	"time"
)

type Lock interface{ Unlock(context.Context) error }

type Locker interface {
	Lock(context.Context, string) (Lock, error)
}

type Scheduler struct {
	locker Locker
	name   string
	task   func()
	cancel context.CancelFunc
	active sync.WaitGroup
}

func WithDistributedLocker(locker Locker) Locker     { return locker }
func WithName(name string) string                    { return name }
func CronJob(schedule string, _ bool) string         { return schedule }
func NewTask(task func()) func()                     { return task }
func NewScheduler(locker Locker) (*Scheduler, error) { return &Scheduler{locker: locker}, nil }

func (s *Scheduler) NewJob(_ string, task func(), name string) (any, error) {
	s.name, s.task = name, task
	return nil, nil
}

func (s *Scheduler) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.active.Add(1)
	go func() {
		defer s.active.Done()
		for range time.Tick(time.Second) {
			if ctx.Err() != nil {
				return
			}
			s.active.Add(1)
			go s.run(ctx)
		}
	}()
}

// Shutdown cancels the context of the locker's calls, as gocron does, and then waits for the running job.
func (s *Scheduler) Shutdown() error {
	s.cancel()
	s.active.Wait()
	return nil
}

func (s *Scheduler) run(ctx context.Context) {
	defer s.active.Done()
	lock, err := s.locker.Lock(ctx, s.name)
	if err != nil {
		return
	}
	defer lock.Unlock(ctx)
	s.task()
}
