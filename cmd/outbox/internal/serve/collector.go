package serve

import (
	"cmp"
	"runtime/debug"
)

// heapGrowth lets the heap grow to five times the live data. A busy relay makes garbage
// constantly but keeps little.
const heapGrowth = 400 // percent

// TuneCollector makes garbage collection less frequent and returns a function that undoes this.
// A memory limit keeps large batches from inflating the heap. It allows each worker three
// copies of the largest batch: as read, as encoded and as garbage. GOGC and GOMEMLIMIT take
// precedence.
func TuneCollector(getenv func(string) string, workers int, batchBytes int64) (restore func()) {
	if getenv("GOGC") != "" {
		return func() {}
	}
	percent := debug.SetGCPercent(heapGrowth)
	limit := debug.SetMemoryLimit(-1) // -1 only reads the limit
	if getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(64<<20 + 6*int64(cmp.Or(workers, 4))*cmp.Or(batchBytes, 16<<20))
	}
	return func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	}
}
