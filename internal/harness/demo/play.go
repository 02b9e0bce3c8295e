package demo

import (
	"context"
	"fmt"
	"sync"
)

// play runs the writers, the relay and the consumers of a shop to completion.
func (s *shopDemo) play(ctx context.Context, r *ShopReport) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var writing, consuming sync.WaitGroup
	finished := make(chan struct{})
	for _, v := range s.services {
		d := v.demo // a move replaces it
		consuming.Go(func() {
			if err := d.consume(ctx, finished); err != nil {
				cancel(fmt.Errorf("consumer of %s: %w", v.name, err))
			}
		})
	}
	write := func(act int, services ...*service) <-chan struct{} {
		var all sync.WaitGroup
		for _, v := range services {
			v.startWriters(ctx, &all, cancel, v.acts[act])
		}
		written := make(chan struct{})
		writing.Go(func() {
			all.Wait()
			close(written)
		})
		return written
	}
	if err := s.story(ctx, cancel, write, r); err != nil {
		cancel(err)
	}
	writing.Wait()
	close(finished)
	consuming.Wait()
	return context.Cause(ctx)
}

// story kills the relay and moves the first service. write starts the writers of a phase, and
// returns a channel that is closed when they are done.
func (s *shopDemo) story(ctx context.Context, fail context.CancelCauseFunc, write func(int, ...*service) <-chan struct{}, r *ShopReport) error {
	mover, others := s.services[0], s.services[1:]
	relays := relays{demo: mover.demo}
	defer relays.kill()
	serve := func(services []*service) error {
		if err := s.configure(services); err != nil {
			return err
		}
		return relays.launch(ctx, fail, s.environ(), "--config", s.shopFile())
	}

	if err := serve(s.services); err != nil {
		return err
	}
	s.say("one relay serves %d outboxes; each has %d writers and a consumer", len(s.services), s.Writers)
	written := write(0, s.services...)
	victim, err := mover.awaitVictim(ctx, &relays, len(mover.acts[0])/4, written)
	if err != nil {
		return err
	}
	if _, err := relays.killOne(ctx, victim); err != nil {
		return err
	}
	r.RelaysKilled = relays.killed
	s.say("%s is killed; the next one leaves out %s, where messages pile up", victim, mover.name)
	if err := serve(others); err != nil {
		return err
	}
	<-written
	<-write(1, mover)

	written = write(1, others...)
	r.Move, err = s.move(ctx, mover)
	if err != nil {
		return fmt.Errorf("move %s: %w", mover.name, err)
	}
	s.say("%s has moved from %s to %s with %d waiting messages", mover.name, r.Move.From, r.Move.To, r.Move.Waiting)
	if err := s.configure(s.services); err != nil {
		return err
	}
	s.say("the shop file names the new database, and the relay keeps running")
	<-written

	<-write(2, s.services...)
	for _, v := range s.services {
		if err := v.awaitEmpty(ctx, v.shop); err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
	}
	return relays.stop()
}
