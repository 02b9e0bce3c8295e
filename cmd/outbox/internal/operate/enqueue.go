package operate

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/input"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/spool"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// Enqueue is the command outbox enqueue.
var Enqueue = cli.Command{
	Name: "enqueue", Summary: "write messages from JSON, immediate or delayed (scheduled)",
	Keywords: "send produce producer publish delay delayed schedule scheduled",
	Args:     " < messages.ndjson",
	Help: `
Reads JSON objects or arrays of them, in any layout, and writes them as messages: all
in one transaction, or --tx-size in each. An error names the refused line, and its
transaction is rolled back. Use --tx-size with a slow input, which would keep one
transaction open and on SQLite block other writers. The input is UTF-8, or UTF-16 with
a byte order mark. An object has these fields:

  topic         where it goes; required
  type          what happened; required
  key           messages with the same key stay in order; "" is a key too
  data          the payload, any JSON, kept byte for byte as in the input
  data_base64   the payload, any bytes; omit both for no payload
  id            a UUID, for deduplication by consumers; default: a new one
  headers       an object of strings
  content_type  the payload's media type; default: application/json
  available_in  a delay before publishing: "90s", or a number of seconds
  expires_in    a time to live (TTL): "10m", or a number of seconds
  expires_at    the same as a timestamp: "2026-01-31T15:04:05Z"
  revision      the version of the aggregate, a whole number

A field or header that is null counts as absent, but "data": null is the payload null
unless data_base64 has one. "data_base64": "" is an empty payload. Unknown and repeated
fields are refused. The TTL of expires_in starts when the object is read, by the local
clock.`,
	Examples: `
  echo '{"topic":"orders","key":"42","type":"order.placed","data":{"sum":7}}' |
    outbox enqueue --dsn sqlite:orders.db
  echo '{"topic":"mail","type":"reminder","available_in":"1h"}' | outbox enqueue
  outbox enqueue --config shop.yaml --outbox tenants/tenant_1 < messages.ndjson`,
	FlagGroups: []cli.FlagGroup{{Title: "Input flags", Names: "tx-size max-payload revisions"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var e enqueuer
		e.target.Flags(fs)
		cli.NumberFlag(fs, &e.txSize, "tx-size", "the number of `messages` per transaction; default: all of them")
		cli.NumberFlag(fs, &e.target.Limits.Payload, "max-payload", "the maximum payload size in `bytes` (default 1048576)")
		fs.BoolVar(&e.target.Revisions, "revisions", false, "give each message the next revision of its key; all producers must agree on this")
		fs.BoolVar(&e.printIDs, "print-ids", false, "print the messages' ids, one per line, when they are committed")
		fs.BoolVar(&e.json, "json", false, "print a JSON object: enqueued, transactions")
		return e.run
	},
}

// ChunkMessages and chunkBytes limit one insert, and so bound the memory for any input.
var ChunkMessages = 1000 // smaller in tests

const chunkBytes = 4 << 20

// defaultMaxPayload is the default of --max-payload.
const defaultMaxPayload = 1 << 20

// chunk is a part of a transaction.
type chunk struct {
	messages []outbox.Message
	at       []input.Position // each message's position in the input
	given    bool             // the input set an id, which may be a duplicate
	last     input.Position   // the position of the transaction's last message so far
	end      bool             // the transaction is complete; messages may be empty
	err      error            // the input ended with an error; nothing else is set
}

type enqueuer struct {
	target         scope.Scope
	txSize         int
	printIDs, json bool

	out          *database.Opened
	tx           *sql.Tx
	enqueued     int // the number of committed messages
	transactions int
	last         input.Position           // the position of the last committed message
	first        input.Position           // the position of the open transaction's first message
	open         int                      // messages in the open transaction
	ids          *spool.Spool[numberedID] // of the open transaction, for --print-ids
}

// A numberedID is the id of a transaction's Nth message.
type numberedID struct {
	N  int
	ID uuid.UUID
}

func (e *enqueuer) run(ctx context.Context, p *cli.Process) error {
	if e.printIDs && e.json {
		return cli.Usagef("print-ids and json are both set: choose one")
	}
	var err error
	e.target.AnyVersion = true
	e.out, err = e.target.Only(ctx, p)
	if err != nil {
		return err
	}
	defer e.out.Close()
	if c, _ := statusreport.ReadConsumer(ctx, e.out.Outbox); c.HasSource() { // a producer need not have the right to read receivers
		return fmt.Errorf("the outbox %q holds the incoming messages of the consumer %s: give the producer another --prefix",
			e.out.Tables().Prefix, cli.Printable(c.Name))
	}

	e.ids = spool.New(func(a, b numberedID) int { return cmp.Compare(a.N, b.N) })
	defer e.ids.Close() //nolint:errcheck // it only removes a temporary file

	chunks := make(chan chunk) // parse and write concurrently
	reading, stop := context.WithCancel(ctx)
	defer stop()
	go e.read(reading, p.Stdin, ChunkMessages, chunks) // may outlive this call, since a read of stdin can block
	err = e.write(ctx, p, chunks)
	if e.tx != nil {
		_ = e.tx.Rollback() // the original error matters more
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", err, e.kept())
	}
	switch {
	case e.json:
		return cli.WriteJSON(p.Stdout, map[string]int{"enqueued": e.enqueued, "transactions": e.transactions})
	case e.printIDs:
		_, err = fmt.Fprintf(p.Stderr, "%s enqueued\n", cli.Messages(e.enqueued))
	default:
		_, err = fmt.Fprintf(p.Stdout, "%s enqueued\n", cli.Messages(e.enqueued))
	}
	return err
}

// kept describes what was committed before an error.
func (e *enqueuer) kept() string {
	if e.transactions == 0 {
		return "nothing was enqueued"
	}
	return fmt.Sprintf("%s are committed (%s), nothing after them", e.last.From(input.Position{}), cli.Messages(e.enqueued))
}

// read parses the input into chunks of up to most messages, until the input or ctx ends.
func (e *enqueuer) read(ctx context.Context, in io.Reader, most int, chunks chan<- chunk) {
	defer close(chunks)
	payload := cmp.Or(e.target.Limits.Payload, defaultMaxPayload)
	var c chunk
	size, inTx := 0, 0
	send := func(end bool) bool {
		c.end = end
		select {
		case chunks <- c:
		case <-ctx.Done():
			return false
		}
		c, size = chunk{last: c.last}, 0
		return true
	}
	for m, err := range input.Messages(in, 2*payload+128<<10) {
		if err != nil {
			c = chunk{err: err}
			send(false)
			return
		}
		c.messages = append(c.messages, m.Message)
		c.at, c.last = append(c.at, m.At), m.At
		c.given = c.given || m.ID != uuid.Nil
		size += m.Size
		inTx++
		end := inTx == e.txSize
		if end {
			inTx = 0
		}
		full := len(c.messages) == most || size >= chunkBytes
		if !end && !full {
			continue
		}
		if ok := send(end); !ok {
			return
		}
	}
	if inTx > 0 {
		send(true)
	}
}

func (e *enqueuer) write(ctx context.Context, p *cli.Process, chunks <-chan chunk) error {
	line, shown := p.Progress(), time.Time{}
	defer line.Clear()
	for {
		var c chunk
		var ok bool
		select {
		case c, ok = <-chunks:
		case <-ctx.Done(): // a read of the input can block
			return context.Cause(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !ok:
			return nil
		case c.err != nil:
			return c.err
		}
		if err := e.insert(ctx, c); err != nil {
			return err
		}
		if c.end {
			if err := e.commit(p, c.last); err != nil {
				return err
			}
		}
		if time.Since(shown) >= 200*time.Millisecond {
			shown = time.Now()
			line.Show("%s …", cli.Messages(e.enqueued+e.open))
		}
	}
}

func (e *enqueuer) insert(ctx context.Context, c chunk) error {
	if len(c.messages) == 0 {
		return nil
	}
	if e.tx == nil {
		tx, err := e.out.DB().BeginTx(ctx, nil)
		if err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		e.tx, e.first = tx, c.at[0]
	}
	if c.given && e.out.Engine.Savepoints {
		if _, err := e.tx.ExecContext(ctx, "SAVEPOINT before_chunk"); err != nil {
			return fmt.Errorf("savepoint: %w", err)
		}
	}
	ids, err := e.out.Enqueue(ctx, e.tx, c.messages...)
	if c.given && errors.Is(err, outbox.ErrDuplicateID) {
		return e.duplicate(ctx, c, err)
	}
	if err != nil {
		return named(c, err)
	}
	for i := 0; i < len(ids) && e.printIDs; i++ {
		e.ids.Add(numberedID{e.open + i, ids[i]})
	}
	e.open += len(c.messages)
	return nil
}

// named adds the input position to an error from Enqueue.
func named(c chunk, err error) error {
	if invalid := (*outbox.InvalidError)(nil); errors.As(err, &invalid) {
		return c.at[invalid.Index].Wrap(fmt.Errorf("%s %s", invalid.Field, invalid.Reason))
	}
	if wrong := (*outbox.RevisionError)(nil); errors.As(err, &wrong) {
		line := c.at[wrong.Index]
		wrong.Index = 0                             // the position replaces the index
		return line.Wrap(errors.New(wrong.Error())) // bad input is not a usage error
	}
	return fmt.Errorf("%s: %w", c.last.From(c.at[0]), err)
}

// duplicate finds the line with the duplicate id by writing the chunk again, one message at a
// time. The transaction will be rolled back anyway.
func (e *enqueuer) duplicate(ctx context.Context, c chunk, found error) error {
	if err := e.undoChunk(ctx); err != nil {
		return named(c, found)
	}
	for i, m := range c.messages {
		if _, err := e.out.Enqueue(ctx, e.tx, m); errors.Is(err, outbox.ErrDuplicateID) {
			return c.at[i].Wrap(fmt.Errorf("id %s is enqueued already", m.ID))
		} else if err != nil {
			break
		}
	}
	return named(c, found)
}

// undoChunk undoes a failed insert. Without savepoints, it undoes the transaction's earlier chunks too.
func (e *enqueuer) undoChunk(ctx context.Context) (err error) {
	if e.out.Engine.Savepoints {
		_, err = e.tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT before_chunk")
		return err
	}
	_ = e.tx.Rollback() // the server may have ended it
	e.tx, err = e.out.DB().BeginTx(ctx, nil)
	return err
}

func (e *enqueuer) commit(p *cli.Process, last input.Position) error {
	err := e.tx.Commit()
	e.tx = nil
	if err != nil {
		if e.out.Dialect().Classify(err) == dialect.OutcomeUnknown {
			return fmt.Errorf("commit of %s: it is not known whether it took effect: %w", last.From(e.first), err)
		}
		return fmt.Errorf("commit of %s: %w", last.From(e.first), err)
	}
	e.enqueued += e.open
	e.open = 0
	e.transactions++
	e.last = last
	if !e.printIDs {
		return nil
	}
	defer e.ids.Close() //nolint:errcheck // it only removes a temporary file
	w := bufio.NewWriter(p.Stdout)
	for id, err := range e.ids.All() {
		if err != nil {
			return err
		}
		_, _ = w.WriteString(id.ID.String() + "\n") // Flush returns the error
	}
	return w.Flush()
}
