package scope

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"strings"
	"sync"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/operators/spool"
)

// A List takes the messages that a job finds in one outbox, and holds only a block of them at a time.
//
// The blocks of a single outbox are printed at once. Those of a shop wait in a temporary file, because the
// outboxes are read side by side, and their order depends on their results.
type List struct {
	// Fields is the job's JSON, in which the list is "messages". Set a field that sorts before that name before the first Add.
	Fields map[string]any

	out    *output
	len    int
	block  bytes.Buffer        // JSON, or a line of cells for each row
	stored []*io.SectionReader // a shop's earlier blocks
}

// blockBytes is the size at which a block is full. A table's columns are as wide as its first block needs, and may grow later.
const blockBytes = 256 << 10

// Add adds a message. It prints entry as JSON, or else calls row for the cells of the table. It fails once ctx has ended.
func (l *List) Add(ctx context.Context, entry any, row func() []string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if l.out.asJSON {
		if l.len > 0 {
			l.block.WriteString(",\n" + l.out.indent())
		}
		if err := cli.WriteJSONAt(&l.block, entry, l.out.indent()); err != nil {
			return err
		}
		l.block.Truncate(l.block.Len() - len("\n"))
	} else {
		cells := row()
		for i := range cells {
			cells[i] = cli.Printable(cells[i]) // so it has no tab or line break
		}
		l.block.WriteString(strings.Join(cells, "\t") + "\n")
	}
	l.len++
	if l.block.Len() < blockBytes {
		return nil
	}
	if l.out.shop {
		l.store()
		return nil
	}
	defer l.block.Reset()
	return l.out.early(l)
}

// Len returns the number of messages so far. It is 0 for a nil list.
func (l *List) Len() int {
	if l == nil {
		return 0
	}
	return l.len
}

// listMark stands for a list's messages in a JSON document, until they are printed. No stored text can equal it.
var listMark = `"` + rand.Text() + `"`

// MarshalJSON returns an array that is empty, or has listMark.
func (l *List) MarshalJSON() ([]byte, error) {
	if l.len == 0 {
		return []byte("[]"), nil
	}
	return []byte("[" + listMark + "]"), nil
}

// A stash is the temporary file of a shop's lists.
type stash struct {
	sync.Mutex
	spool.File
}

func (s *stash) close() {
	s.Lock() // a job may go on after its timeout
	defer s.Unlock()
	_ = s.Close() // it only removes a temporary file
}

// store moves the block to the stash.
func (l *List) store() {
	if l.block.Len() == 0 {
		return
	}
	l.out.stash.Lock()
	defer l.out.stash.Unlock()
	l.stored = append(l.stored, l.out.stash.Append(l.block.Bytes()))
	l.block = bytes.Buffer{}
}

// blocks passes the blocks that are not printed yet to visit, until ctx ends.
func (l *List) blocks(ctx context.Context, visit func([]byte) error) error {
	for _, stored := range l.stored {
		block, err := io.ReadAll(stored)
		if err == nil {
			err = context.Cause(ctx)
		}
		if err == nil {
			err = visit(block)
		}
		if err != nil {
			return err
		}
	}
	return visit(l.block.Bytes())
}

// filling returns the Do of a job that has Fill.
func (j Job) filling(out *output) func(context.Context, *cli.Process, *database.Opened) (Reply, error) {
	return func(ctx context.Context, p *cli.Process, o *database.Opened) (Reply, error) {
		l := &List{out: out}
		l.Fields = map[string]any{"messages": l}
		r, err := j.Fill(ctx, p, o, l)
		if err != nil {
			return Reply{}, err
		}
		if out.shop {
			l.store()
		}
		r.JSON, r.list = l.Fields, l
		return r, nil
	}
}
