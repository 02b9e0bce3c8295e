package secret

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"
)

// MaxSize is the size of the largest file with a secret, a key or certificates.
const MaxSize = 1 << 20

// Patience bounds the wait for a named pipe or a device.
const Patience = 5 * time.Second

var patience = Patience

// abandoned holds the reads that timed out. The next read of the same file waits for the pending
// read, so a stuck file costs only one goroutine.
var abandoned sync.Map

type stuckRead struct {
	file fs.FileInfo
	done chan content
}

type content struct {
	data []byte
	err  error
}

// ReadBytes is [os.ReadFile] for at most limit bytes. A named pipe or a device must end within
// five seconds. A pipe from the shell may take longer, since its writer may ask for a passphrase.
// Errors are of type [*fs.PathError].
func ReadBytes(name string, limit int64) ([]byte, error) {
	file, err := os.Stat(name)
	if err != nil || file.Mode().IsRegular() || FromShell(name) {
		return read(name, limit)
	}
	earlier, _ := abandoned.LoadAndDelete(name)
	r, _ := earlier.(stuckRead)
	if !os.SameFile(r.file, file) {
		r = stuckRead{file, make(chan content, 1)}
		go func() {
			data, err := read(name, limit)
			r.done <- content{data, err}
		}()
	}
	select {
	case c := <-r.done:
		return c.data, c.err
	case <-time.After(patience):
		abandoned.Store(name, r)
		return nil, &fs.PathError{Op: "read", Path: name, Err: fmt.Errorf("the file did not end within %v: name a regular file", patience)}
	}
}

// Rereadable reports whether name is a regular file. A pipe can be read only once.
func Rereadable(name string) bool {
	file, err := os.Stat(name)
	return err == nil && file.Mode().IsRegular()
}

// FromShell reports whether name refers to a file descriptor that the program has inherited.
func FromShell(name string) bool {
	return name == "/dev/stdin" || strings.HasPrefix(name, "/dev/fd/") || strings.HasPrefix(name, "/proc/self/fd/")
}

func read(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name) //nolint:gosec // the operator names it
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it is only read
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(data)) > limit {
		return nil, &fs.PathError{Op: "read", Path: name, Err: fmt.Errorf("the file is larger than %d KiB: check its name", limit>>10)}
	}
	return data, err
}
