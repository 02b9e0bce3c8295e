package spool

import (
	"bytes"
	"io"
	"os"
)

// A File keeps data in a temporary file. Where none can be written, as in a read-only container, the data stays
// in memory. The zero File is empty. The caller must close it.
type File struct {
	file *os.File
	size int64
}

// Append stores data, and returns a reader of it.
func (f *File) Append(data []byte) *io.SectionReader {
	start, size := f.size, int64(len(data))
	if err := f.write(data); err != nil {
		return io.NewSectionReader(bytes.NewReader(bytes.Clone(data)), 0, size)
	}
	f.size += size
	return io.NewSectionReader(f.file, start, size)
}

func (f *File) write(data []byte) error {
	if f.file == nil {
		file, err := os.CreateTemp("", "outbox-selection-")
		if err != nil {
			return err
		}
		f.file = file
		_ = os.Remove(file.Name()) // so that a kill leaves nothing; on Windows, Close removes it
	}
	_, err := f.file.WriteAt(data, f.size)
	return err
}

// Close removes the file.
func (f *File) Close() error {
	file := f.file
	*f = File{}
	if file == nil {
		return nil
	}
	err := file.Close()
	_ = os.Remove(file.Name()) // write has usually removed it
	return err
}
