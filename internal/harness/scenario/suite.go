// Package scenario runs the scenarios of a test suite, with or without package testing.
//
// A [Suite] selects and schedules scenarios. A [Trial] runs the body of one and collects
// what it finds. A [Result] reports the outcome. What a scenario needs and does is up to
// the package that defines it.
package scenario

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A Suite is a list of scenarios of type S.
type Suite[S any] struct {
	Scenarios []S
	// Name returns a scenario's name, Area/WhatHolds.
	Name func(S) string
	// Parallel is how many scenarios run at a time. Default: 1.
	Parallel int
	// Alone reports whether a scenario must run by itself. If scenarios run in parallel, it runs
	// after the others. Alone may be nil.
	Alone func(S) bool
}

// Has reports whether a scenario has this name.
func (s Suite[S]) Has(name string) bool {
	return slices.ContainsFunc(s.Scenarios, func(one S) bool { return s.Name(one) == name })
}

// CheckKnown returns an error if a key of known is not the name of a scenario. See [Result.Expect].
func (s Suite[S]) CheckKnown(known map[string]string) error {
	for name := range known {
		if !s.Has(name) {
			return fmt.Errorf("the field Known names %q, which is not a scenario", name)
		}
	}
	return nil
}

// Select returns the suite with the scenarios whose names match, or all if match is nil.
func (s Suite[S]) Select(match *regexp.Regexp) Suite[S] {
	s.Scenarios = slices.DeleteFunc(slices.Clone(s.Scenarios), func(one S) bool {
		return match != nil && !match.MatchString(s.Name(one))
	})
	return s
}

func (s Suite[S]) alone(one S) bool { return s.Alone != nil && s.Alone(one) }

// Each calls run with each scenario and its index, and waits for the calls. It starts none
// after ctx has ended.
func (s Suite[S]) Each(ctx context.Context, run func(i int, one S)) {
	slots := make(chan struct{}, max(s.Parallel, 1))
	var running sync.WaitGroup
	for i, one := range s.Scenarios {
		if s.alone(one) {
			continue
		}
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			run(i, one)
		})
	}
	running.Wait()
	for i, one := range s.Scenarios {
		if s.alone(one) && ctx.Err() == nil {
			run(i, one)
		}
	}
}

// Test calls run for each scenario in a subtest Area/WhatHolds of t.
func (s Suite[S]) Test(t *testing.T, run func(t *testing.T, one S)) {
	var areas []string
	byArea := make(map[string][]S)
	for _, one := range s.Scenarios {
		area, _, _ := strings.Cut(s.Name(one), "/")
		if byArea[area] == nil {
			areas = append(areas, area)
		}
		byArea[area] = append(byArea[area], one)
	}
	before := s.takeHooks(t)
	subtest := func(t *testing.T, one S) {
		_, what, _ := strings.Cut(s.Name(one), "/")
		t.Run(what, func(t *testing.T) {
			for _, h := range before {
				if h.covers(s.Name(one)) {
					h.run(t)
				}
			}
			run(t, one)
		})
	}
	if s.Parallel > 1 {
		s.testInParallel(t, areas, byArea, subtest)
		return
	}
	for _, area := range areas {
		t.Run(area, func(t *testing.T) {
			for _, one := range byArea[area] {
				subtest(t, one)
			}
		})
	}
}

// testInParallel uses goroutines instead of t.Parallel. Scenarios mostly wait, so the number
// of processors is the wrong limit.
func (s Suite[S]) testInParallel(t *testing.T, areas []string, byArea map[string][]S, subtest func(*testing.T, S)) {
	var (
		slots       = make(chan struct{}, s.Parallel)
		all, shared sync.WaitGroup // shared counts the areas that are still running scenarios in parallel
		alone       sync.Mutex
	)
	shared.Add(len(areas))
	for _, area := range areas {
		all.Go(func() {
			sharedDone := sync.OnceFunc(shared.Done)
			defer sharedDone() // needed if -run skips the area
			t.Run(area, func(t *testing.T) {
				var running sync.WaitGroup
				for _, one := range byArea[area] {
					if !s.alone(one) {
						running.Go(func() {
							slots <- struct{}{}
							defer func() { <-slots }()
							subtest(t, one)
						})
					}
				}
				running.Wait()
				sharedDone()
				for _, one := range byArea[area] {
					if s.alone(one) {
						shared.Wait()
						alone.Lock()
						subtest(t, one)
						alone.Unlock()
					}
				}
			})
		})
	}
	all.Wait()
}
