package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// result holds a contender's figures, by column and round.
type result struct {
	name    string
	columns [][]float64
}

func (r result) median(column int) float64 { return trial.Percentile(r.columns[column], 50) }

// spread formats the range of the first column.
func (r result) spread() string {
	first := r.columns[0]
	return trial.Number(slices.Min(first)) + "–" + trial.Number(slices.Max(first))
}

// table formats medians as Markdown. Range and ratio refer to the first column.
func table(title string, columns []string, results []result) string {
	var b strings.Builder
	row(&b, title, slices.Insert(slices.Clone(columns), 1, "range", results[0].name+" ÷ this")...)
	row(&b, "---", slices.Repeat([]string{"---:"}, len(columns)+2)...)
	for _, r := range results {
		var cells []string
		for i := range columns {
			cells = append(cells, trial.Number(r.median(i)))
		}
		ratio := trial.Number(results[0].median(0) / r.median(0))
		row(&b, r.name, slices.Insert(cells, 1, r.spread(), ratio)...)
	}
	return b.String()
}

// costTable formats medians as Markdown. If the contender named base took part, the first n columns also
// show their ratio to its figures. The range refers to the first column.
func costTable(title string, columns []string, n int, base string, results []result) string {
	var b strings.Builder
	row(&b, title, slices.Insert(slices.Clone(columns), 1, "range")...)
	row(&b, "---", slices.Repeat([]string{"---:"}, len(columns)+1)...)
	at := slices.IndexFunc(results, func(r result) bool { return r.name == base })
	for _, r := range results {
		var cells []string
		for i := range columns {
			median := r.median(i)
			cell := trial.Number(median)
			if at >= 0 && i < n && !math.IsNaN(median) {
				cell += " (" + trial.Number(median/results[at].median(i)) + " ×)"
			}
			cells = append(cells, cell)
		}
		row(&b, r.name, slices.Insert(cells, 1, r.spread())...)
	}
	return b.String()
}

func row(b *strings.Builder, name string, cells ...string) {
	fmt.Fprintf(b, "| %-20s |", name)
	for _, cell := range cells {
		fmt.Fprintf(b, " %16s |", cell)
	}
	b.WriteByte('\n')
}
