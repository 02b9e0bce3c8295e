package scenario

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
)

// Seed returns OUTBOX_SEED or a random seed, never 0.
func Seed() (uint64, error) {
	text := os.Getenv("OUTBOX_SEED")
	if text == "" {
		return uint64(rand.Uint32()) + 1, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("OUTBOX_SEED is %q: give a whole number above 0", text)
	}
	return n, nil
}

// Rand returns a random source that depends only on the seed and a name.
func Rand(seed uint64, name string) *rand.Rand {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}
