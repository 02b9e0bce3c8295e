package control

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

func TestShelfDelayStaysOnItsShelf(t *testing.T) {
	const day = 24 * time.Hour
	for now := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC); now.Year() < 2089; now = now.Add(day + time.Hour) {
		for _, shelf := range []int{0, 1, dialect.MaxShelves - 1} {
			for _, off := range []time.Duration{-7 * day, 7 * day} {
				delay := ShelfDelay(shelf, now)
				if at := now.Add(off).Add(delay); at.Before(dialect.ShelfStart(0)) || dialect.ShelfOf(at) != shelf || delay <= dialect.MaxDelay {
					t.Fatalf("at %v, the delay %v leads to %v, which is not on shelf %d", now, delay, at, shelf)
				}
			}
		}
	}
}
