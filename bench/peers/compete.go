package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// A measure returns one figure per column, from a trial of type T.
type measure[T any] struct {
	name    string
	run     func(T, context.Context) ([]float64, error)
	columns []string
	// If ratios is above 0, that many columns show their ratio to the contender named base, or to the first.
	ratios int
	base   string
}

// A contender is a row of a table.
type contender[O any] struct {
	name      string
	open      O
	pacedOnly bool // it differs from another contender only in how it learns of new messages
}

func (m measure[T]) String() string   { return m.name }
func (c contender[O]) String() string { return c.name }

// compete lets the contenders take turns at a measure, each time in a new database, and prints a table for each workload.
func compete[T, O any](ctx context.Context, s *session, m measure[T], field []contender[O],
	try func(context.Context, *database, workload, measure[T], O) ([]float64, error),
) error {
	if !slices.Contains([]string{"latency", "steady", "random", "idle"}, m.name) {
		field = slices.DeleteFunc(slices.Clone(field), func(c contender[O]) bool { return c.pacedOnly })
	}
	if len(field) == 0 {
		log.Printf("peers: %s is skipped: these contenders take part only in measures at a steady rate", m.name)
		return nil
	}
	for _, w := range s.workloads(m.name) {
		var sides []trial.Side
		for _, c := range field {
			sides = append(sides, trial.Side{Name: c.name, Sample: func(ctx context.Context) ([]float64, error) {
				return s.inDatabase(ctx, func(db *database) ([]float64, error) { return try(ctx, db, w, m, c.open) })
			}})
		}
		got, err := trial.Rounds(ctx, s.rounds, sides, nil)
		if err != nil {
			return fmt.Errorf("%s of %w", m.name, err)
		}
		results := make([]result, len(field))
		for i, c := range field {
			results[i] = result{c.name, got[i]}
		}
		title := m.name
		if byRate(m.name) {
			title = fmt.Sprintf("%s, %d/s", m.name, w.rate)
		}
		if w.scene.name != "" {
			title += ", " + w.scene.name
		}
		text := table(title, m.columns, results)
		if m.ratios > 0 {
			text = costTable(title, m.columns, m.ratios, cmp.Or(m.base, field[0].name), results)
		}
		if _, err := fmt.Fprintln(s.out, text); err != nil {
			return err
		}
	}
	return nil
}

// byRate reports whether a measure runs once for each of -rates.
func byRate(measure string) bool {
	return measure == "steady" || measure == "random" || measure == "statements"
}

// workloads returns the workloads with which a measure runs.
func (s *session) workloads(measure string) (all []workload) {
	switch {
	case len(s.scenes) > 0:
		for _, scene := range s.scenes {
			w := s.workload
			w.scene = scene
			if !byRate(measure) {
				all = append(all, w)
				continue
			}
			for _, w.rate = range s.rates {
				all = append(all, w)
			}
		}
	case byRate(measure):
		for _, rate := range s.rates {
			all = append(all, workload{tuning: tuning{trial.SteadyBatch, trial.SteadyPause}, rate: rate, duration: s.duration})
		}
	default:
		all = append(all, s.workload)
	}
	return all
}

// inDatabase calls f with a new database, and then removes it.
func (s *session) inDatabase(ctx context.Context, f func(*database) ([]float64, error)) (_ []float64, err error) {
	db := &database{engine: s.engine}
	defer func() { err = errors.Join(err, db.close()) }()
	if err := db.create(ctx, s.dsn); err != nil {
		return nil, err
	}
	return f(db)
}

// choose returns the items that list names, in its order. An empty list names all.
func choose[T fmt.Stringer](all []T, list string) ([]T, error) {
	if list == "" {
		return all, nil
	}
	var names []string
	for _, item := range all {
		names = append(names, item.String())
	}
	var chosen []T
	for wanted := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, wanted)
		if i < 0 {
			return nil, fmt.Errorf("%q is unknown: choose from %s", wanted, strings.Join(names, ", "))
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}
