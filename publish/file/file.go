// Package file publishes messages to a file or a stream such as standard output, as one JSON
// CloudEvent per line. See package cloudevents for the format.
package file

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

// Config configures a publisher. The zero value works.
type Config struct {
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
}

// Publisher appends to a local file, which any number of relays and processes may share. It is
// safe for concurrent use and keeps order. It reopens the file for each call, so the file may
// be rotated. Readers must ignore an unfinished last line.
type Publisher struct {
	path   string
	source string
	// turn is a semaphore: only one call at a time may hold or wait for the file lock.
	turn chan struct{}
}

// New returns a publisher that appends to the file at path. A new file is accessible only to
// its owner; create it beforehand for other permissions.
func New(path string, cfg Config) (*Publisher, error) {
	source, err := event.Source(cfg.Source)
	if err != nil {
		return nil, fmt.Errorf("file publisher: %w", err)
	}
	p := &Publisher{path: path, source: source, turn: make(chan struct{}, 1)}
	f, err := p.open()
	if err != nil {
		return nil, fmt.Errorf("file publisher: %w", err)
	}
	return p, f.Close()
}

// KeepsOrder returns true: a call writes its messages in order, and accepts all or none.
func (p *Publisher) KeepsOrder() bool { return true }

// Publish appends all messages or none, and accepts them once they are on disk. Under the
// file's lock, it first removes any partial line left by a killed process; that line was never
// accepted. Every error is [relay.Unavailable], since no message is at fault. After an error
// Publish tries to undo its write. If it cannot, the next attempt repeats those lines.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	return results(len(messages), p.publish(ctx, encode(p.source, messages)))
}

func (p *Publisher) publish(ctx context.Context, lines []byte) error {
	f, unlock, err := p.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	size, err := repair(f)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(lines, size)
	if err == nil {
		err = f.Sync()
	}
	if err == nil && size == 0 {
		// Sync the folder, so that a new file's name survives a crash. The first writer does this, because
		// the process that created the file may not have done so yet.
		err = syncFolder(filepath.Dir(p.path))
	}
	if err != nil {
		return errors.Join(err, f.Truncate(size))
	}
	return nil
}

// lock opens the file and locks it. It waits for the lock until ctx ends.
func (p *Publisher) lock(ctx context.Context) (f *os.File, unlock func(), err error) {
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, waited(ctx)
	}
	for {
		f, err := p.open()
		if err != nil {
			<-p.turn
			return nil, nil, err
		}
		unlock := func() {
			_ = f.Close() // the data is synced; closing releases the lock
			<-p.turn
		}
		locked := make(chan error, 1)
		go func() { locked <- lockFile(f) }() // this wait cannot be canceled
		select {
		case err = <-locked:
		case <-ctx.Done():
			go func() {
				<-locked //nolint:errcheck // nobody waits for the lock any more
				unlock()
			}()
			return nil, nil, waited(ctx)
		}
		var same bool
		switch {
		case err != nil:
		case ctx.Err() != nil: // the context ended just as the lock was acquired
			err = waited(ctx)
		default:
			same, err = p.isCurrent(f)
		}
		switch {
		case err != nil:
			unlock()
			return nil, nil, err
		case same:
			return f, unlock, nil
		}
		_ = f.Close() // the file was renamed or removed during the wait for the lock
	}
}

func waited(ctx context.Context) error {
	return fmt.Errorf("wait for the file's lock: %w", context.Cause(ctx))
}

func (p *Publisher) open() (*os.File, error) {
	f, err := os.OpenFile(p.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file: write to a stream instead", p.path)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// isCurrent reports whether f is still the file at the path.
func (p *Publisher) isCurrent(f *os.File) (bool, error) {
	ours, err := f.Stat()
	if err != nil {
		return false, err
	}
	there, err := os.Stat(p.path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return os.SameFile(ours, there), err
}

// repair removes an unfinished last line and returns the size of the file.
func repair(f *os.File) (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	size := info.Size()
	keep, block := size, make([]byte, 4096)
	var start []byte // the first bytes of the last line
	for keep > 0 {
		n := min(int64(len(block)), keep)
		if _, err := f.ReadAt(block[:n], keep-n); err != nil {
			return 0, err
		}
		i := int64(bytes.LastIndexByte(block[:n], '\n')) + 1
		start = append(bytes.Clone(block[i:n]), start...)
		start = start[:min(len(start), len(cloudevents.Start))]
		keep += i - n
		if i > 0 {
			break
		}
	}
	if keep == size {
		return size, nil
	}
	// A machine crash may leave zeros in place of unsynced text.
	for i, b := range start {
		if b != cloudevents.Start[i] && b != 0 {
			return 0, fmt.Errorf("%s ends in an unfinished line that no relay wrote: end it, or choose another file", f.Name())
		}
	}
	return keep, f.Truncate(keep)
}

// Stream writes to a stream. It is safe for concurrent use and keeps order.
type Stream struct {
	w      io.Writer
	sync   func() error
	source string
	turn   chan struct{}
}

// NewStream returns a publisher that writes to w. Nothing else may write to w concurrently.
func NewStream(w io.Writer, cfg Config) (*Stream, error) {
	source, err := event.Source(cfg.Source)
	if err != nil {
		return nil, fmt.Errorf("file publisher: %w", err)
	}
	s := &Stream{w: w, source: source, turn: make(chan struct{}, 1), sync: func() error { return nil }}
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			s.sync = f.Sync
		}
	}
	return s, nil
}

// KeepsOrder returns true, as for [Publisher.KeepsOrder].
func (s *Stream) KeepsOrder() bool { return true }

// Publish accepts the messages once all are written and, for a regular file, synced. It cannot
// know whether the reader of a pipe handled them. Every error is [relay.Unavailable].
func (s *Stream) Publish(ctx context.Context, messages []relay.Message) []error {
	lines := encode(s.source, messages)
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return results(len(messages), fmt.Errorf("wait for the stream: %w", context.Cause(ctx)))
	}
	if ctx.Err() != nil { // the context ended just as the semaphore was acquired
		return results(len(messages), fmt.Errorf("wait for the stream: %w", context.Cause(ctx)))
	}
	_, err := s.w.Write(lines)
	if err == nil {
		err = s.sync()
	}
	return results(len(messages), err)
}

func encode(source string, messages []relay.Message) []byte {
	size := 0
	for i := range messages {
		size += 512 + len(messages[i].Payload)*4/3
	}
	lines := make([]byte, 0, size)
	for i := range messages {
		lines = append(cloudevents.Append(lines, source, &messages[i]), '\n')
	}
	return lines
}

// results returns the same result for all n messages.
func results(n int, err error) []error {
	if err == nil {
		return nil
	}
	return slices.Repeat([]error{relay.Unavailable(fmt.Errorf("file publisher: %w", err))}, n)
}
