package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/publish/webhook"
)

const (
	importer = "importer"
	slow     = "slow"
	gone     = "gone"

	quietCustomers = 197
	importedOrders = 3000
)

// topics lists the customers in the order of their messages, so the quiet ones stand behind the others.
func topics() []string {
	all := []string{slow, gone, importer}
	for i := range quietCustomers {
		all = append(all, fmt.Sprint("customer-", i))
	}
	return all
}

func ordersOf(topic string) int {
	if topic == importer {
		return importedOrders
	}
	return 1
}

func steps() []string { return []string{"order.placed", "order.paid"} }

// customers serves every customer's endpoint.
type customers struct {
	secrets   map[string]string // by topic
	quietDone chan struct{}

	mu       sync.Mutex
	types    map[string][]string // what has arrived, by order
	orders   map[string]int      // the orders whose steps have all arrived in order, by topic
	quiet    int                 // the same, of all quiet customers
	imported int                 // the importer's orders when the quiet customers had theirs
}

func newCustomers() *customers {
	return &customers{secrets: map[string]string{}, quietDone: make(chan struct{}), types: map[string][]string{}, orders: map[string]int{}}
}

func (c *customers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	topic := strings.TrimPrefix(r.URL.Path, "/")
	body, err := io.ReadAll(r.Body)
	if err != nil || webhook.Verify(r.Header, body, 0, c.secrets[topic]) != nil {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	m, err := webhook.Decode(r.Header, body)
	var data struct{ Order int }
	if err != nil || json.Unmarshal(m.Payload, &data) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	switch topic {
	case gone:
		w.WriteHeader(http.StatusGone)
		return
	case slow: // it answers only after all quiet customers
		select {
		case <-c.quietDone:
		case <-r.Context().Done():
			return
		}
	default:
		time.Sleep(150 * time.Millisecond)
	}
	c.accept(topic, fmt.Sprint(topic, "/", data.Order), m.Type)
}

func (c *customers) accept(topic, order, step string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(c.types[order], step) {
		return // a duplicate
	}
	c.types[order] = append(c.types[order], step)
	if !slices.Equal(c.types[order], steps()) {
		return
	}
	c.orders[topic]++
	if topic == importer || topic == slow {
		return
	}
	c.quiet++
	if c.quiet == quietCustomers {
		c.imported = c.orders[importer]
		close(c.quietDone)
	}
}

func (c *customers) report() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("the quiet customers were done after %d imported orders\norders: %d quiet, %d slow, %d imported\n",
		c.imported, c.quiet, c.orders[slow], c.orders[importer])
}
