package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// ShopReport is what the check of a whole shop found.
type ShopReport struct {
	OK           bool            `json:"ok"`
	Seed         uint64          `json:"seed"`
	Seconds      float64         `json:"seconds"`
	RelaysKilled int             `json:"relays_killed"`
	Move         MoveReport      `json:"move"`
	Outboxes     []ServiceReport `json:"outboxes"`
	// Folder holds the shop file and a folder for each service, if they were kept.
	Folder string `json:"folder,omitempty"`
}

// ServiceReport is the report of one service.
type ServiceReport struct {
	Name string `json:"name"`
	Report
}

// service is one application of a shop, with its own orders, file and consumer.
type service struct {
	*demo
	name string
	acts [3][]planned // its transactions before, during and after the move
}

// shopDemo is one run of a shop. The embedded demo has a folder but no database.
type shopDemo struct {
	*demo
	services []*service // the first service moves to another database
	target   *demo      // the first service in its new database
	opened   []*demo    // the demos to clean up
}

// RunShop is like [Run] for a shop: three services on embedded databases, and one more on
// each of the servers. One relay process serves them all and is killed once. The first
// service then moves to the first server, or to another embedded database if there is none.
// RunShop ignores cfg.DSN and cfg.Broker.
func RunShop(ctx context.Context, cfg Config, servers []string) (r ShopReport, err error) {
	s := &shopDemo{demo: &demo{Config: cfg, started: time.Now()}}
	s.folder, err = os.MkdirTemp("", "outbox-demo-")
	if err != nil {
		return r, err
	}
	defer func() {
		for _, d := range s.opened {
			err = errors.Join(err, d.dropTables(context.WithoutCancel(ctx)))
			d.close()
		}
		err = errors.Join(err, s.removeFolder())
	}()
	err = s.prepare(ctx, servers)
	if err == nil {
		err = s.play(ctx, &r)
	}
	switch {
	case ctx.Err() != nil:
		return r, errStopped // hide errors caused by the stop
	case err != nil:
		return r, err
	}
	s.say("everything has stopped: reading it back")
	r.OK, r.Seed, r.Seconds = true, s.Seed, time.Since(s.started).Seconds()
	if s.Keep {
		r.Folder = s.folder
	}
	for i, v := range s.services {
		e, err := v.collect(ctx)
		if err != nil {
			return r, fmt.Errorf("%s: %w", v.name, err)
		}
		e.moved = i == 0
		one := v.report(e, r.RelaysKilled)
		if e.moved && !r.Move.Refused {
			one.broken("the old database refuses producers after the move: it accepted one")
		}
		r.OK = r.OK && one.OK
		r.Outboxes = append(r.Outboxes, ServiceReport{v.name, one})
	}
	return r, nil
}

// prepare creates the services and opens the target of the move.
func (s *shopDemo) prepare(ctx context.Context, servers []string) error {
	names := []string{"orders", "payments", "shipping"}
	dsns := slices.Concat(make([]string, len(names)), servers)
	for i := range servers {
		names = append(names, fmt.Sprintf("warehouse-%d", i+1))
	}
	for i, name := range names {
		d := *s.demo
		d.folder, d.prefix = filepath.Join(s.folder, name), "demo_"+strings.ToLower(rand.Text()[:8])
		d.label = name + ": "
		d.Seed += uint64(i) // use different ids, so that a message in the wrong file is noticed
		plan := d.plan()
		if err := s.create(ctx, &d, dsns[i], plan); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		n := len(plan) / 3
		s.services = append(s.services, &service{&d, name, [3][]planned{plan[:n], plan[n : 2*n], plan[2*n:]}})
	}
	s.target = new(*s.services[0].demo)
	if len(servers) == 0 {
		return s.connect(s.target, "", "moved.db")
	}
	return s.connect(s.target, servers[0], "")
}

// create makes a service's folder, tables and orders.
func (s *shopDemo) create(ctx context.Context, d *demo, server string, plan []planned) error {
	if err := os.Mkdir(d.folder, 0o700); err != nil {
		return err
	}
	if err := s.connect(d, server, "service.db"); err != nil {
		return err
	}
	if err := d.migrate(ctx, d.shop, d.far); err != nil {
		return err
	}
	return d.fill(ctx, plan)
}

// connect opens d on a server, or else on a file. The consumer's database is always embedded.
func (s *shopDemo) connect(d *demo, server, file string) error {
	d.DSN, d.dsn = server, server
	if server == "" {
		d.dsn = d.Embedded(filepath.Join(d.folder, file))
	}
	err := d.bind(d.Embedded(filepath.Join(d.folder, "consumer.db")))
	if err == nil {
		s.opened = append(s.opened, d)
	}
	return err
}

// environ returns an environment variable for each database's DSN, which may hold a password.
func (s *shopDemo) environ() (list []string) {
	for i, d := range s.opened {
		list = append(list, fmt.Sprintf("DEMO_DSN_%d=%s", i, d.dsn))
	}
	return list
}

func (s *shopDemo) shopFile() string { return filepath.Join(s.folder, "shop.yaml") }

// configure replaces the shop file with one that names the given services.
func (s *shopDemo) configure(services []*service) error {
	text := fmt.Appendf(nil, "defaults:\n  lease: %v\n  workers: 2\n  poll-max: 100ms\n  publish-timeout: %v\noutboxes:\n", lease, patience)
	for _, v := range services {
		dsn := fmt.Sprintf("dsn: %q", v.dsn)
		if v.DSN != "" {
			dsn = fmt.Sprintf("dsn-env: DEMO_DSN_%d", slices.Index(s.opened, v.demo))
		}
		text = fmt.Appendf(text, "  %s:\n    %s\n    prefix: %s\n    publish: %q\n", v.name, dsn, v.prefix, "file:"+v.file())
	}
	if err := os.WriteFile(s.shopFile()+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(s.shopFile()+".new", s.shopFile())
}
