//go:build unix

package login

import (
	"fmt"
	"os"
	"testing"
)

func TestPipeIsReadOnce(t *testing.T) {
	r, w, err := os.Pipe()
	must(t, err)
	t.Cleanup(func() { _ = r.Close() })
	_, err = w.WriteString("once\n")
	must(t, err)
	must(t, w.Close())
	s, err := File(PasswordFile, fmt.Sprint("/dev/fd/", r.Fd()))
	must(t, err)
	yields(t, s, "once")
	yields(t, s, "once")
}
