package postgres

import (
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// lostWorkerText matches Citus's connection errors that lack an SQLSTATE of class 08. They are always in English.
var lostWorkerText = regexp.MustCompile(`^(failure on connection marked as essential|failed to (COPY|complete COPY|prepare transaction) |could not connect to any active placements)`)

// brokenLinkText matches libpq's errors, which Citus passes on as internal errors. They follow the coordinator's lc_messages.
var brokenLinkText = regexp.MustCompile(`(?m)^(server closed the connection|no connection to the server|connection not open|invalid socket|` +
	`could not (receive|send) data|SSL (error|SYSCALL error|connection has been closed))`)

// lostWorker reports whether a Citus coordinator has lost its connection to a worker.
func lostWorker(err *pgconn.PgError) bool {
	internal := err.Code == "XX000"
	return lostWorkerText.MatchString(err.Message) || internal && brokenLinkText.MatchString(err.Message)
}

// shardSuffix matches what Citus appends to the name of a shard's constraint: the shard's number and, if it had to
// shorten the name, a hash before that.
var shardSuffix = regexp.MustCompile(`(_[0-9a-f]{8})?_[0-9]{6,}\b`)

// namesOnShard reports whether an error's message names a shard's copy of the constraint. Citus passes on no other field that does.
func namesOnShard(message, constraint string) bool {
	return slices.ContainsFunc(shardSuffix.FindAllString(message, -1), func(suffix string) bool {
		room := max(0, longestName-len(suffix))
		kept := strings.ToValidUTF8(constraint[:min(room, len(constraint))], "")
		return strings.Contains(message, kept+suffix)
	})
}
