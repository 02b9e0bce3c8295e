package login

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/platform"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func save(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(text), 0o600))
}

func yields(t *testing.T, s Source, want string) {
	t.Helper()
	if got, err := s.Get(t.Context()); got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestFileAsSaved(t *testing.T) {
	t.Chdir(t.TempDir())
	path, err := filepath.Abs("password")
	must(t, err)
	save(t, path, "first")
	s, err := File(PasswordFile, "password")
	must(t, err)
	t.Chdir(t.TempDir())
	const odd = `p@:/?#&=%41'"\ ä(`
	for text, want := range map[string]string{
		"a\n": "a", "\ufeffb \r\n": "b", "\xff\xfec\x00\r\x00\n\x00": "c", odd + "\n": odd,
	} {
		save(t, path, text)
		yields(t, s, want)
	}
}

// Kubernetes points ..data at a new folder and removes the old one.
func TestFileBehindSwappedLink(t *testing.T) {
	platform.NeedsUnix(t, "a rename replaces a link to a folder")
	t.Chdir(t.TempDir())
	swap := func(version string) {
		must(t, os.Mkdir(version, 0o700))
		save(t, filepath.Join(version, "password"), version)
		platform.Symlink(t, version, "..tmp")
		must(t, os.Rename("..tmp", "..data"))
	}
	swap("one")
	platform.Symlink(t, "..data/password", "password")
	s, err := File(PasswordFile, "password")
	must(t, err)
	swap("two")
	must(t, os.RemoveAll("one"))
	yields(t, s, "two")
}

func TestFileDuringRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s3cret")
	for want, spoil := range map[string]func() error{
		"the file is empty": func() error { return os.Truncate(path, 0) },
		"name a file":       func() error { return os.Remove(path) },
	} {
		bubble.Test(t, func(t *testing.T) {
			save(t, path, "old")
			s, err := File(PasswordFile, path)
			must(t, err)
			must(t, spoil())
			_, atOpen := File(PasswordFile, path)
			_, later := s.Get(t.Context())
			for _, err := range []error{atOpen, later} {
				if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), PasswordFile) || strings.Contains(err.Error(), "s3cret") {
					t.Errorf("got %v, want %q and the option without its value", err, want)
				}
			}
			if !errors.Is(later, ErrUnavailable) {
				t.Errorf("got the error %v, want ErrUnavailable", later)
			}
			time.AfterFunc(patience/3, func() { save(t, path, "new") })
			yields(t, s, "new")
		})
	}
}

func TestWithinEndsASlowSource(t *testing.T) {
	_, err := Source(func(ctx context.Context) (string, error) {
		<-ctx.Done()
		return "", ctx.Err()
	}).Within(t.Context(), time.Millisecond)
	if !errors.Is(err, ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}

func TestCut(t *testing.T) {
	for dsn, want := range map[string]string{
		"h/db?a=%2Fx":               "h/db /x",
		"h/db?a=1&b=2":              "h/db?b=2 1",
		"h/db?b=2&a=1&c=3":          "h/db?b=2&c=3 1",
		"h/db?ba=2&ab=1":            "h/db?ba=2&ab=1 ",
		`b='x a=2' a = 'it\'s' c=3`: "b='x a=2' c=3 it's",
		"a=1 b=2":                   "b=2 1",
		"h/db?a=%zz":                "h/db?a=%zz ",
	} {
		if rest, value, _ := Cut(dsn, "a"); rest+" "+value != want {
			t.Errorf("%s: got %q and %q, want %q", dsn, rest, value, want)
		}
	}
}

func TestBesideInPairs(t *testing.T) {
	const dir = `/it's "a"; {b}`
	for _, dsn := range []string{"host=h password_file='p w' c=1", `server=h;Password_File = p w ;c=1`, "odbc:password_file={p w};server=h;c=1"} {
		beside := Beside(dsn, dir)
		path, _ := find(beside, PasswordFile)
		if next, _ := find(beside, "c"); path.Value != dir+string(filepath.Separator)+"p w" || next.Value != "1" {
			t.Errorf("%s: got %s", dsn, beside)
		}
	}
}

func TestBeside(t *testing.T) {
	dir := "%2Fa%20%26%2B" + url.QueryEscape(string(filepath.Separator))
	absolute, err := filepath.Abs("/run/pw")
	must(t, err)
	for dsn, want := range map[string]string{
		"h/db?password_file=pw&b=2":                       "h/db?password_file=" + dir + "pw&b=2",
		"h?b=2&token_file=../t":                           "h?b=2&token_file=" + dir + "../t",
		"h/db?password_file=" + absolute:                  "",
		"h/db?password_file=" + url.QueryEscape(absolute): "",
		"h/db?password_file=":                             "",
	} {
		if want == "" {
			want = dsn
		}
		if got := Beside(dsn, "/a &+"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
