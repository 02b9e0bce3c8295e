// Package tenant names a message's tenant, and finds the tenants that have a backlog. It does no I/O.
package tenant

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// A Naming says what names a message's tenant.
type Naming struct {
	header string // empty for the topic
}

// Parse parses relay.Config.Tenant. It returns nil for an empty setting. Its error lacks the setting's name.
func Parse(setting string) (*Naming, error) {
	kind, header, _ := strings.Cut(setting, ":")
	header = strings.TrimSpace(header)
	switch {
	case setting == "":
		return nil, nil //nolint:nilnil // there are no tenants
	case setting == "topic", kind == "header" && header != "":
		return &Naming{header}, nil
	default:
		return nil, fmt.Errorf(`must be "topic", or "header:" and a header's name, as in "header:tenant"; got %q`, setting)
	}
}

// Backlog returns the backlog that a message would be part of. Messages without the header count as one tenant's.
func (n *Naming) Backlog(row *dialect.Row, headers map[string]string) control.Backlog {
	b := control.Backlog{TopicType: dialect.TopicType{Topic: row.Topic, Type: row.Type}}
	if n.header != "" {
		b.Tenant = headers[n.header]
	}
	return b
}

// noisyAbove is how many messages of one topic and type a quiet tenant may have in a lane.
const noisyAbove = 32

// Counts has the number of messages in each backlog.
type Counts map[control.Backlog]int

// Add counts rows, apart from those whose key is blocked. Those are about to be held.
func (c Counts) Add(n *Naming, rows []dialect.Row) {
	var headers map[string]string
	for i := range rows {
		row := &rows[i]
		if row.Blocked {
			continue
		}
		if n.header != "" {
			clear(headers)
			_ = json.Unmarshal([]byte(row.Headers), &headers) // invalid headers name no tenant
		}
		c[n.Backlog(row, headers)]++
	}
}

// Noisy returns the backlogs to shelve, the longest first. Those of the count before need only one
// message, so that an import does not pile up again after each count.
func (c Counts) Noisy(before map[control.Backlog]control.Rule) []control.Backlog {
	noisy := slices.DeleteFunc(slices.Collect(maps.Keys(c)), func(b control.Backlog) bool {
		_, still := before[b]
		return !still && c[b] <= noisyAbove
	})
	slices.SortFunc(noisy, func(a, b control.Backlog) int {
		return cmp.Or(c[b]-c[a], cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Type, b.Type))
	})
	return noisy
}
