package conformance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// Run runs every scenario as a subtest Area/WhatHolds of t, a few at a time. Scenarios
// that stop the server run alone. Loads are small unless OUTBOX_FULL=1 is set, and
// smaller still with -short, which also shortens the soak. An [Inconclusive] scenario fails
// its test, since it proves nothing, and says that no promise was broken.
func Run(t *testing.T, target Target) {
	t.Helper()
	target, err := target.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	if target.Seed == 0 {
		if target.Seed, err = seed(); err != nil {
			t.Fatal(err)
		}
	}
	target.Short = target.Short || testing.Short() || os.Getenv("OUTBOX_FULL") == ""
	if testing.Short() {
		target.small, target.Soak = true, cmp.Or(target.Soak, ShortSoak/4)
	}
	name, err := server(t.Context(), target)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s, seed %d", name, target.Seed)

	var areas []string
	byArea := make(map[string][]Scenario)
	for _, s := range Scenarios() {
		area, _, _ := strings.Cut(s.Name, "/")
		if byArea[area] == nil {
			areas = append(areas, area)
		}
		byArea[area] = append(byArea[area], s)
	}
	// Subtests run in goroutines, not with t.Parallel: scenarios mostly wait, so the number of
	// processors is the wrong limit.
	var (
		slots       = make(chan struct{}, defaultParallel)
		all, shared sync.WaitGroup
		alone       sync.Mutex
	)
	one := func(t *testing.T, s Scenario) {
		_, what, _ := strings.Cut(s.Name, "/")
		t.Run(what, func(t *testing.T) { report(t, &target, run(t.Context(), &target, &s)) })
	}
	shared.Add(len(areas))
	for _, area := range areas {
		all.Go(func() {
			sharedDone := sync.OnceFunc(shared.Done)
			defer sharedDone() // if -run leaves the area out
			t.Run(area, func(t *testing.T) {
				var running sync.WaitGroup
				for _, s := range byArea[area] {
					if !s.alone(&target) {
						running.Go(func() {
							slots <- struct{}{}
							defer func() { <-slots }()
							one(t, s)
						})
					}
				}
				running.Wait()
				sharedDone()
				for _, s := range byArea[area] {
					if s.alone(&target) {
						shared.Wait()
						alone.Lock()
						one(t, s)
						alone.Unlock()
					}
				}
			})
		})
	}
	all.Wait()
}

func report(t *testing.T, target *Target, res Result) {
	t.Helper()
	for _, n := range res.Notes {
		t.Log(n)
	}
	res.Rerun = goTest(t.Name(), target.Seed)
	switch res.Status {
	case Skipped:
		if res.Lacks != "" {
			res.Reason += " (" + target.offer(res.Lacks).hint + ")"
		}
		t.Skip(res.Reason)
	case Known:
		t.Logf("known (%s): %s", res.Reason, res.Got)
	case Inconclusive:
		if res.TimedOut {
			res.Reason += "; raise Target.Timeout"
		}
		t.Errorf("inconclusive, not broken\n%v", res)
	case Failed:
		t.Errorf("\n%v", res)
	case Passed:
		if res.Reason != "" {
			t.Log(res.Reason)
		}
	}
}

// goTest is the command that runs the test of that name again.
func goTest(name string, seed uint64) string {
	parts := strings.Split(name, "/")
	for i, p := range parts {
		parts[i] = "^" + regexp.QuoteMeta(p) + "$"
	}
	return fmt.Sprintf("OUTBOX_SEED=%d go test %s -run '%s'", seed, folder(), strings.Join(parts, "/"))
}

// folder returns the tested package's path from the module root.
func folder() string {
	dir, err := os.Getwd()
	if err != nil {
		return "."
	}
	for root := dir; ; root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			rel, err := filepath.Rel(root, dir)
			if err != nil {
				return "."
			}
			return "./" + filepath.ToSlash(rel)
		}
		if root == filepath.Dir(root) {
			return "."
		}
	}
}

// server returns the server's name and version. It refuses leftover tables.
func server(ctx context.Context, target Target) (string, error) {
	db, err := target.Open(ctx)
	if err != nil {
		return "", fmt.Errorf("open: %w", err)
	}
	defer db.Close()
	store, err := target.Dialect.Bind(tablesOf(&target, "check"))
	if err != nil {
		return "", err
	}
	in, err := store.Inspect(ctx, db)
	if err != nil {
		return "", fmt.Errorf("inspect the server: %w", err)
	}
	if in.Version != 0 {
		return "", errors.New("tables of an earlier run stand in the way: remove them")
	}
	return in.Server, nil
}
