package sqlstore

import "github.com/outbox-suite/outbox/internal/engines/optional"

// ReportColumns scans a report's owner, text and age.
func ReportColumns(r *optional.Report) []any { return []any{&r.Owner, &r.Text, Duration(&r.Seen)} }
