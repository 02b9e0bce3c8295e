package spool

import (
	"cmp"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestSortsAndDropsRepeats(t *testing.T) {
	const distinct = 3*runLength + 1
	for name, missing := range map[string]string{"with a file": "", "without": "missing"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("TMPDIR", filepath.Join(dir, missing))
			t.Setenv("TMP", filepath.Join(dir, missing)) // for Windows
			s := New(cmp.Compare[int64])
			for i := range int64(distinct + 1000) { // few repeat, so that a lost run shows
				s.Add(i * 7919 % distinct)
			}
			if len(s.pending) >= runLength || (s.file.size > 0) != (missing == "") {
				t.Errorf("%d records are pending, and the file has %d bytes", len(s.pending), s.file.size)
			}
			for range 2 {
				var want int64
				for got, err := range s.All() {
					if got != want || err != nil {
						t.Fatalf("got %d, %v, want %d", got, err, want)
					}
					want++
				}
				if want != distinct {
					t.Errorf("got %d records, want %d", want, distinct)
				}
			}
			named, _ := os.ReadDir(dir)
			if len(named) > 0 && runtime.GOOS != "windows" {
				t.Errorf("a kill would leave %v", named)
			}
			err := s.Close()
			if left, _ := os.ReadDir(dir); err != nil || len(left) > 0 {
				t.Errorf("Close returned %v and left %v", err, left)
			}
		})
	}
}

func TestReportsAFailedRead(t *testing.T) {
	s := New(cmp.Compare[int64])
	for i := range int64(runLength) {
		s.Add(i)
	}
	if err := s.file.file.Close(); err != nil {
		t.Fatal(err)
	}
	for _, err := range s.All() {
		if err != nil {
			return
		}
	}
	t.Error("All reported no error")
}
