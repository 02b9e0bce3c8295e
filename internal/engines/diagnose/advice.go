package diagnose

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

const (
	// adviceTimeout limits the queries about one subject. A large site's catalog can take minutes to answer.
	adviceTimeout = 5 * time.Second
	// advicePause is how long an [Advisor] skips a subject that has reached that limit.
	advicePause = time.Hour
)

// advice is a part of an inspection that can only warn.
type advice struct {
	subject string
	find    func(context.Context, dialect.DB) error
}

// Advise schedules queries that can only warn, for [Advisor.Run]. subject says what find looks for.
func (r *Report) Advise(subject string, find func(context.Context, dialect.DB) error) {
	r.advice = append(r.advice, advice{subject, find})
}

// AdviseInTx is like [Report.Advise], but gives find a transaction of its own.
func (r *Report) AdviseInTx(subject string, read sqlstore.Reader, find func(context.Context, *sql.Tx) error) {
	r.Advise(subject, func(ctx context.Context, db dialect.DB) error {
		return read(ctx, db, func(tx *sql.Tx) error { return find(ctx, tx) })
	})
}

// ForeignKeys is a subject that all engines have.
const ForeignKeys = "foreign keys to the outbox's tables"

// An Advisor runs the queries that can only warn, so that neither their errors nor their slowness fail an inspection.
// The zero value is ready, and safe for concurrent use.
type Advisor struct {
	mu          sync.Mutex
	pausedUntil map[string]time.Time // by subject
}

type withoutAdvice struct{}

// WithoutAdvice returns a context under which an inspection skips the queries that can only warn.
func WithoutAdvice(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutAdvice{}, true)
}

// Run runs what [Report.Advise] has scheduled, and warns of each subject that it cannot finish. It fails only if it gets
// no connection, or if ctx ends. Call it outside any transaction: a canceled query may close its connection.
func (a *Advisor) Run(ctx context.Context, db dialect.DB, found *Report) error {
	if ctx.Value(withoutAdvice{}) != nil {
		return nil
	}
	for _, part := range found.advice {
		if a.paused(part.subject) {
			found.tooSlow(part.subject)
			continue
		}
		if err := a.run(ctx, db, found, part); err != nil {
			return err
		}
	}
	return nil
}

func (a *Advisor) run(ctx context.Context, db dialect.DB, found *Report, part advice) error {
	conn, release, err := sqlstore.Pin(ctx, db) // a wait for a busy pool is not the query's fault
	if err != nil {
		return err
	}
	defer release()
	if conn != nil {
		db = conn
	}
	timeout := adviceTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // the caller has more to do
	}
	began := time.Now()
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = part.find(call, db)
	switch took := time.Since(began); {
	case err == nil:
	case took >= adviceTimeout:
		a.pause(part.subject)
		found.tooSlow(part.subject)
	case took >= timeout:
		found.tooSlow(part.subject)
	default:
		found.Warnf(cannotLook+"%s, so check that there are none: %v", part.subject, err)
	}
	return ctx.Err()
}

const cannotLook = "cannot look for "

func isUnfinished(warning string) bool { return strings.HasPrefix(warning, cannotLook) }

// Repaired returns the findings of before that are known to be gone. after must have no problems.
func Repaired(before, after dialect.Inspection) []string {
	findings := slices.Clone(before.Problems)
	if !slices.ContainsFunc(after.Warnings, isUnfinished) { // otherwise a warning may only be hidden
		findings = append(findings, before.Warnings...)
	}
	return slices.DeleteFunc(findings, func(f string) bool { return isUnfinished(f) || slices.Contains(after.Warnings, f) })
}

func (r *Report) tooSlow(subject string) {
	r.Warnf(cannotLook+"%s, so check that there are none: the query takes too long", subject)
}

func (a *Advisor) paused(subject string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return time.Now().Before(a.pausedUntil[subject])
}

func (a *Advisor) pause(subject string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pausedUntil == nil {
		a.pausedUntil = make(map[string]time.Time)
	}
	a.pausedUntil[subject] = time.Now().Add(advicePause)
}
