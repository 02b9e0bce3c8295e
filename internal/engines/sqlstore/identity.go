package sqlstore

import (
	"strconv"
	"strings"
)

// Identity returns the value of [dialect.Inspection.Identity]: the id, a space, and the
// names that locate the tables. It is empty if the id is.
//
// Host names, poolers and search paths hide that two DSNs lead to one outbox. The names
// count because tenants are often copied from a template. A server's own id would not do:
// physical copies share it, or it changes at a failover.
func Identity(id string, names ...string) string {
	if id == "" {
		return ""
	}
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return id + " " + strings.Join(quoted, ".")
}
