package move

import (
	"cmp"
	"fmt"
	"regexp"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/helpers/configerr"
)

// Config configures a move. The zero value works. A resumed move keeps its original Name and Done.
// It forwards only if Forward was set when it began.
type Config struct {
	// Name tells the source's users where the outbox went. It has at most [MaxName] ASCII
	// letters, digits, spaces and any of _ - . , : / ( ) [ ], which rules out a DSN with a
	// password. Default: the target's engine.
	Name string
	// Done limits the copied done messages to those settled within this time before the move. A
	// negative value copies none. The move refuses to leave a message behind that a subscriber has not read. Default: all.
	Done time.Duration
	// Forward lets producers write to the source outbox during the move, and for this long after the target opens.
	// Their messages reach the target once each and in order per key, but one enqueued on the target can overtake
	// them. An outbox with revisions cannot forward, and writes to the inbox are never forwarded. See also
	// [Report.Collided]. Default: producers are refused.
	Forward time.Duration
	// Grace is how long relays get to release their lanes. The move then takes the remaining lanes by
	// force, which may publish one batch per lane twice. Default: 5s.
	Grace time.Duration
	// Wait is how long one step waits for open transactions, or for the target's relays to learn of a
	// pause. The move fails if a transaction outlasts it. It waits five minutes longer for a database
	// that does not answer. Default: 1m.
	Wait time.Duration
	// Batch is the maximum number of rows in one transaction. A batch also ends at 4 MiB, and shrinks
	// to fit a server's timeouts. Default: 500.
	Batch int
	// Renamed accepts a source or target whose database or schema name has changed since the move began, such as a
	// backup restored into another database. The outbox with the old names must never be used again.
	Renamed bool
	// OnProgress is called before each step and after each batch. The move waits for it.
	OnProgress func(Progress)
}

// MaxName is the longest Config.Name, in bytes.
const MaxName = 100

const batchBytes = 4 << 20

var validName = regexp.MustCompile(`^[\w .,:/()\[\]-]+$`)

func (c Config) withDefaults(to *outbox.Outbox) (Config, error) {
	c.Name = cmp.Or(c.Name, to.Dialect().Name())
	c.Grace, c.Wait, c.Batch = cmp.Or(c.Grace, 5*time.Second), cmp.Or(c.Wait, time.Minute), cmp.Or(c.Batch, 500)
	if c.OnProgress == nil {
		c.OnProgress = func(Progress) {}
	}
	if len(c.Name) > MaxName || !validName.MatchString(c.Name) {
		reason := fmt.Sprintf("is shown to every user of the source: give no DSN, but at most %d ASCII letters, digits, spaces and any of _-.,:/()[]", MaxName)
		return c, configerr.Reword(&outbox.InvalidError{Field: "name", Reason: reason}, "Config.Name "+reason)
	}
	negative := cmp.Or(
		configerr.NotNegative("Config.Forward", c.Forward),
		configerr.NotNegative("Config.Grace", c.Grace),
		configerr.NotNegative("Config.Wait", c.Wait),
		configerr.NotNegative("Config.Batch", c.Batch),
	)
	if negative != nil {
		return c, configerr.Reword(&outbox.InvalidError{Field: "forward, grace, wait and batch", Reason: "must be 0 or more"}, negative.Error())
	}
	return c, nil
}

// Stage is a part of a move.
type Stage string

// The stages. The target is open from Forwarding on.
const (
	Checking   Stage = "checking"
	Reserving  Stage = "fencing the target"
	Fencing    Stage = "fencing the source"
	Copying    Stage = "copying"
	Comparing  Stage = "comparing"
	Opening    Stage = "opening the target"
	Forwarding Stage = "forwarding"
	Closing    Stage = "closing the source"
	Canceling  Stage = "canceling"
)

// Progress says what a move is doing.
type Progress struct {
	Stage Stage
	// Table is empty for a step that concerns the whole outbox.
	Table dialect.Table
	// Rows counts the rows handled so far, out of Total if that is above 0.
	Rows, Total int64
	// Done and All are like Rows and Total, over all tables.
	Done, All int64
}

// Report counts what a move carried, or would carry.
type Report struct {
	// Ready, Scheduled, Retry, Held, Dead and Done count messages.
	Ready     int64 `json:"ready"`
	Scheduled int64 `json:"scheduled"`
	Retry     int64 `json:"retry"`
	Held      int64 `json:"held"`
	Dead      int64 `json:"dead"`
	Done      int64 `json:"done"`
	// Revisions, Inbox, Progress and Audit count the rows of those tables.
	Revisions int64 `json:"revisions"`
	Inbox     int64 `json:"inbox"`
	Progress  int64 `json:"progress"`
	Audit     int64 `json:"audit"`
	// Bytes is the size of those messages' headers and payloads.
	Bytes int64 `json:"bytes"`
	// Forwarded counts the messages that producers wrote to the source after the fence.
	Forwarded int64 `json:"forwarded"`
	// Collided counts the forwarded messages whose id was already waiting on the target. They
	// are dead there, and block nothing.
	Collided int64 `json:"collided"`
	// Shelved counts the messages that wait for a pause, a pace or their tenant's turn. Retry does not include them.
	Shelved int64 `json:"shelved"`
	// Controls counts the scopes that have a pause, pace or longest age.
	Controls int64 `json:"controls"`
	// Subscribers counts the consumers that read the source directly. Each needs the target's DSN.
	Subscribers int64 `json:"subscribers,omitempty"`
	// Losses counts a receiver's notices of lost messages. Scheduled includes them.
	Losses int64 `json:"losses,omitempty"`
}

func (r *Report) add(table dialect.Table, records []dialect.Record) {
	states := map[string]*int64{dialect.Scheduled: &r.Scheduled, dialect.Retry: &r.Retry, dialect.Shelved: &r.Shelved, dialect.Held: &r.Held, dialect.Dead: &r.Dead}
	count := map[dialect.Table]*int64{
		dialect.ReadyTable: &r.Ready, dialect.DoneTable: &r.Done, dialect.RevisionTable: &r.Revisions,
		dialect.InboxTable: &r.Inbox, dialect.ProgressTable: &r.Progress, dialect.AuditTable: &r.Audit,
	}[table]
	for i := range records {
		row := frozen.Decode(frozen.Stored{State: records[i].State, Type: string(records[i].Type), Due: records[i].AvailableAt})
		*cmp.Or(count, states[row.State], &r.Dead)++
		if row.Loss {
			r.Losses++
		}
		r.Bytes += int64(len(records[i].Headers) + len(records[i].Payload))
	}
}
