package main

import (
	"context"
	"errors"
	"math"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// moveAway leads all later pools through the delaying proxy. That is another process, so that it stays out
// of the consumer's CPU time and profile.
func (d *database) moveAway(ctx context.Context) error {
	u, err := url.Parse(d.dsn)
	if err != nil || u.Port() == "" {
		return errors.New("the proxy needs the database's address: give -dsn a host and a port")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	proxy, err := launch([]string{proxyTarget + "=" + u.Host}, self, "proxy")
	if err != nil {
		return err
	}
	d.cleanups = append(d.cleanups, func() error {
		proxy.kill()
		return nil
	})
	return proxy.until(ctx, func(context.Context) error {
		_, address, found := strings.Cut(proxy.Log(), proxyReady)
		if !found {
			return errors.New("the proxy does not listen")
		}
		u.Host = strings.TrimSpace(address)
		d.dsn = u.String()
		return nil
	})
}

// roundTrip returns the median milliseconds of a ping from a new pool, or NaN on SQLite.
func (d *database) roundTrip(ctx context.Context) (float64, error) {
	if d.engine == sqliteEngine {
		return math.NaN(), nil
	}
	db, err := d.pool("")
	if err != nil {
		return 0, err
	}
	ms := make([]float64, 51)
	for i := range ms {
		began := time.Now()
		if err := db.PingContext(ctx); err != nil {
			return 0, err
		}
		ms[i] = time.Since(began).Seconds() * 1e3
	}
	return trial.Percentile(ms, 50), nil
}
