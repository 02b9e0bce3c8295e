// Package router routes topics to different publishers, so that one relay can serve several
// brokers.
//
// A pattern is a topic, or a prefix followed by a single *. An exact match wins, then the
// longest prefix, regardless of the routes' order. A lone * matches all remaining topics. No
// other character is special.
//
// A message that matches no route fails permanently, without failing others. It stays dead
// until an operator corrects the routes and requeues it.
//
// # Destinations
//
// Each route is a destination with its own circuit breaker. While a route's publisher is unavailable, its messages
// are parked and the other routes continue. Routes with the same name share a breaker, and must share a publisher.
//
// # Order
//
// If all its publishers keep order, the router keeps order across them: it sends a message only
// after the earlier ones of its key are accepted. Otherwise the relay keeps one message per key
// in flight.
//
// # More than one destination
//
// A message has one destination. To reach several, enqueue a copy for each in the same transaction,
// so that a failure at one destination causes no duplicates at the others. See [FanOut].
package router

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// Route assigns topics to a publisher.
type Route struct {
	// Pattern is a topic, or a prefix followed by *.
	Pattern string
	// Publisher gets the messages.
	Publisher relay.Publisher
	// Name is the destination's name, in logs, metrics and operators' controls. Default: Pattern.
	Name string
}

// Router publishes by topic. It is safe for concurrent use if its publishers
// are.
type Router struct {
	exact    map[string]*Route
	prefixes []*Route // longest first
	routes   []Route
	ordered  bool
	asked    atomic.Bool // a relay has asked about a topic, as it does before each first message
}

var (
	_ relay.Orderer      = (*Router)(nil)
	_ relay.Classifier   = (*Router)(nil)
	_ relay.Destinations = (*Router)(nil)
)

// New returns a router. It requires at least one route.
func New(routes ...Route) (*Router, error) {
	r := &Router{exact: make(map[string]*Route), routes: slices.Clone(routes), ordered: true}
	var errs []error
	if len(routes) == 0 {
		errs = append(errs, errors.New("router: there are no routes: give one or more"))
	}
	seen := make(map[string]bool)
	named := make(map[string]relay.Publisher)
	for i := range r.routes {
		route := &r.routes[i]
		prefix, wild := strings.CutSuffix(route.Pattern, "*")
		switch {
		case route.Pattern == "":
			errs = append(errs, fmt.Errorf("router: route %d has no pattern: give a topic, or a prefix followed by *", i+1))
		case strings.Contains(prefix, "*"):
			errs = append(errs, fmt.Errorf("router: pattern %q: use one *, at the end", route.Pattern))
		case seen[route.Pattern]:
			errs = append(errs, fmt.Errorf("router: pattern %q is given twice: a topic has one destination, see FanOut", route.Pattern))
		case route.Publisher == nil:
			errs = append(errs, fmt.Errorf("router: pattern %q has no publisher", route.Pattern))
		}
		seen[route.Pattern] = true
		if route.Name == "" {
			route.Name = route.Pattern
		}
		if other, ok := named[route.Name]; ok && !same(other, route.Publisher) {
			errs = append(errs, fmt.Errorf("router: name %q stands for two publishers: give each its own", route.Name))
		}
		named[route.Name] = route.Publisher
		if wild {
			r.prefixes = append(r.prefixes, route)
		} else {
			r.exact[route.Pattern] = route
		}
		o, ok := relay.As[relay.Orderer](route.Publisher)
		r.ordered = r.ordered && ok && o.KeepsOrder()
	}
	slices.SortStableFunc(r.prefixes, func(a, b *Route) int { return len(b.Pattern) - len(a.Pattern) })
	return r, errors.Join(errs...)
}

// same reports whether a and b are the same publisher. It also returns true if either is nil or not comparable.
func same(a, b relay.Publisher) bool {
	if a == nil || b == nil || !reflect.ValueOf(a).Comparable() || !reflect.ValueOf(b).Comparable() {
		return true
	}
	return a == b
}

// route returns the route of a topic, or nil.
func (r *Router) route(topic string) *Route {
	if route := r.exact[topic]; route != nil {
		return route
	}
	for _, route := range r.prefixes {
		if strings.HasPrefix(topic, route.Pattern[:len(route.Pattern)-1]) {
			return route
		}
	}
	return nil
}

// Destination returns the name of the topic's route, followed by the publisher's own
// destination if it has several. It returns "" if no route matches.
func (r *Router) Destination(topic string) string {
	r.asked.Store(true)
	route := r.route(topic)
	if route == nil {
		return ""
	}
	if d, ok := relay.As[relay.Destinations](route.Publisher); ok {
		return route.Name + "/" + d.Destination(topic)
	}
	return route.Name
}

// KeepsOrder reports whether all publishers keep order.
func (r *Router) KeepsOrder() bool { return r.ordered }

// OneByOne implements [relay.Serial] by asking the topic's publisher.
func (r *Router) OneByOne(topic string) bool {
	route := r.route(topic)
	if route == nil {
		return false
	}
	s, ok := relay.As[relay.Serial](route.Publisher)
	return ok && s.OneByOne(topic)
}

// Classify implements [relay.Classifier] by asking the topic's publisher. If several routes have one publisher, they share its classes.
func (r *Router) Classify(topic, messageType string) relay.Class {
	r.asked.Store(true)
	if route := r.route(topic); route != nil {
		if c, ok := relay.As[relay.Classifier](route.Publisher); ok {
			return c.Classify(topic, messageType)
		}
	}
	return relay.Class{}
}

// RetryDefaults implements [relay.Retrier]. A relay has one retry schedule for all routes, so the
// router returns the highest values among its publishers.
func (r *Router) RetryDefaults() (maxAttempts int, retryMax time.Duration) {
	for _, route := range r.routes {
		if p, ok := relay.As[relay.Retrier](route.Publisher); ok {
			attempts, most := p.RetryDefaults()
			maxAttempts, retryMax = max(maxAttempts, attempts), max(retryMax, most)
		}
	}
	return maxAttempts, retryMax
}

// Unwrap returns the routes' publishers, so that a relay finds a consumer among them.
func (r *Router) Unwrap() []relay.Publisher {
	publishers := make([]relay.Publisher, len(r.routes))
	for i, route := range r.routes {
		publishers[i] = route.Publisher
	}
	return publishers
}

// Close closes the publishers that are, or wrap, an [io.Closer].
func (r *Router) Close() error {
	var errs []error
	var closed []io.Closer
	for _, route := range r.routes {
		c, ok := relay.As[io.Closer](route.Publisher)
		if !ok || slices.ContainsFunc(closed, func(other io.Closer) bool {
			return reflect.ValueOf(c).Comparable() && reflect.ValueOf(other).Comparable() && other == c
		}) {
			continue
		}
		closed = append(closed, c)
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// Publish calls the routes' publishers concurrently. If a key's messages go to different publishers,
// it sends them in successive waves.
func (r *Router) Publish(ctx context.Context, messages []relay.Message) []error {
	if len(messages) == 0 {
		return nil
	}
	if !r.asked.Load() {
		passthrough.ReportHiddenRouter(ctx)
	}
	c := call{errs: make([]error, len(messages)), messages: messages, routes: make([]*Route, len(messages))}
	one := true
	waiting := make([]int, 0, len(messages))
	for i := range messages {
		c.routes[i] = r.route(messages[i].Topic)
		waiting = append(waiting, i)
		one = one && c.routes[i] != nil && c.routes[i].Name == c.routes[0].Name
	}
	if one {
		return c.routes[0].Publisher.Publish(ctx, messages)
	}
	c.failed = make(map[string]bool)
	for len(waiting) > 0 {
		waiting = c.wave(ctx, waiting)
	}
	return c.errs
}

// call is a Publish call that spans several routes.
type call struct {
	messages []relay.Message
	routes   []*Route
	errs     []error
	failed   map[string]bool // the keys with a failed message
}

var errBehind = errors.New("router: an earlier message of its key was not accepted")

// wave publishes the waiting messages whose keys are not in flight on another route, and
// returns the indexes of the rest.
func (c *call) wave(ctx context.Context, waiting []int) (later []int) {
	calls := make(map[string][]int) // message indexes by route name
	var names []string
	under := make(map[string]string) // route name by key
	for _, i := range waiting {
		m, route := &c.messages[i], c.routes[i]
		name, busy := under[m.Key]
		switch {
		case m.HasKey() && c.failed[m.Key]:
			c.errs[i] = errBehind
		case m.HasKey() && busy && (route == nil || route.Name != name):
			later = append(later, i)
		case route == nil:
			c.fail(i, relay.Permanent(fmt.Errorf("router: no route takes topic %q: add one, or correct the topic, then requeue the message", m.Topic)))
		default:
			if calls[route.Name] == nil {
				names = append(names, route.Name)
			}
			calls[route.Name] = append(calls[route.Name], i)
			if m.HasKey() {
				under[m.Key] = route.Name
			}
		}
		if m.HasKey() && len(later) > 0 && later[len(later)-1] == i {
			under[m.Key] = "" // later messages of the key wait too
		}
	}
	results := make(chan result, len(names))
	for _, name := range names {
		go func() { results <- result{calls[name], c.publish(ctx, calls[name])} }()
	}
	for range names {
		done := <-results
		for n, i := range done.places {
			if done.errs[n] != nil {
				c.fail(i, done.errs[n])
			}
		}
	}
	return later
}

type result struct {
	places []int
	errs   []error
}

func (c *call) fail(i int, err error) {
	c.errs[i] = err
	if c.messages[i].HasKey() {
		c.failed[c.messages[i].Key] = true
	}
}

// leaveAfter is how long the router waits for a publisher after the context has ended. It is shorter
// than the relay's own wait, so the relay still gets the other publishers' results.
const leaveAfter = 500 * time.Millisecond

// publish calls one route's publisher. If the publisher panics, hangs or miscounts its results, only
// its own messages fail.
func (c *call) publish(ctx context.Context, at []int) []error {
	route := c.routes[at[0]]
	messages := make([]relay.Message, len(at))
	for n, i := range at {
		messages[n] = c.messages[i]
	}
	done := make(chan []error, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil {
				done <- all(len(messages), fmt.Errorf("router: route %q: %w", route.Name, &relay.PanicError{Value: p, Stack: debug.Stack()}))
			}
		}()
		done <- route.Publisher.Publish(ctx, messages)
	}()
	var errs []error
	select {
	case errs = <-done:
	case <-ctx.Done():
		select {
		case errs = <-done:
		case <-time.After(leaveAfter):
			return all(len(messages), fmt.Errorf("router: publisher of route %q did not return: %w", route.Name, context.Cause(ctx)))
		}
	}
	switch {
	case errs == nil:
		return make([]error, len(messages))
	case len(errs) != len(messages):
		return all(len(messages), fmt.Errorf("router: publisher of route %q returned %d results for %d messages", route.Name, len(errs), len(messages)))
	}
	return errs
}

// all returns the same result for n messages.
func all(n int, err error) []error { return slices.Repeat([]error{err}, n) }
