// Package spool sorts any number of records in bounded memory, if it can write a temporary file.
package spool

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
)

// runLength is the number of records that are sorted in memory at a time.
const runLength = 1 << 14

// A Spool collects records, and returns them in order. It keeps what package gob keeps of a T.
//
// Full runs of records go to a [File].
type Spool[T any] struct {
	compare func(a, b T) int
	pending []T
	runs    []*io.SectionReader
	file    File
}

// New returns an empty spool. The caller must close it.
func New[T any](compare func(a, b T) int) *Spool[T] { return &Spool[T]{compare: compare} }

// Add adds a record.
func (s *Spool[T]) Add(record T) {
	s.pending = append(s.pending, record)
	if len(s.pending) < runLength {
		return
	}
	s.runs = append(s.runs, s.file.Append(s.encode()))
	s.pending = s.pending[:0]
}

// encode sorts the pending records and returns their bytes.
func (s *Spool[T]) encode() []byte {
	slices.SortFunc(s.pending, s.compare)
	var data bytes.Buffer
	run := gob.NewEncoder(&data)
	for i := range s.pending {
		if err := run.Encode(&s.pending[i]); err != nil {
			panic(err) // gob cannot encode a T
		}
	}
	return data.Bytes()
}

// A head is the next record of a run.
type head[T any] struct {
	record T
	rest   *gob.Decoder
}

// All yields the records in order. Of those that compare equal, it yields one. It ends after an error.
func (s *Spool[T]) All() iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		heads, err := s.advance(nil, gob.NewDecoder(bytes.NewReader(s.encode())))
		for i := 0; i < len(s.runs) && err == nil; i++ {
			heads, err = s.advance(heads, gob.NewDecoder(io.NewSectionReader(s.runs[i], 0, s.runs[i].Size())))
		}
		var record T
		for len(heads) > 0 && err == nil {
			first := heads[0]
			record = first.record
			heads, err = s.advance(slices.Delete(heads, 0, 1), first.rest)
			repeats := len(heads) > 0 && s.compare(record, heads[0].record) == 0
			if !repeats && !yield(record, nil) {
				return
			}
		}
		if err != nil {
			yield(record, fmt.Errorf("read the temporary file: %w", err))
		}
	}
}

// advance reads a run's next record, if any, and inserts it into the sorted heads.
func (s *Spool[T]) advance(heads []head[T], run *gob.Decoder) ([]head[T], error) {
	next := head[T]{rest: run}
	err := run.Decode(&next.record)
	if errors.Is(err, io.EOF) {
		return heads, nil
	}
	if err != nil {
		return nil, err
	}
	i, _ := slices.BinarySearchFunc(heads, next, func(a, b head[T]) int { return s.compare(a.record, b.record) })
	return slices.Insert(heads, i, next), nil
}

// Close empties the spool and removes its file.
func (s *Spool[T]) Close() error {
	s.pending, s.runs = nil, nil
	return s.file.Close()
}
