// Package login gives the engines passwords and tokens that change while a pool is open. It also reads the
// DSN options for them, and for dialing through a proxy.
// No error shows a secret, nor the path of its file, which may be a misplaced secret.
package login

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// The options that name a file with a secret.
const (
	PasswordFile = "password_file"
	TokenFile    = "token_file"
)

// ErrUnavailable marks a connection that failed because its secret was missing. Nothing was sent,
// so the failure is transient.
var ErrUnavailable = errors.New("login is not available")

// A Source returns the secret for one new connection. It is safe for concurrent use.
type Source func(ctx context.Context) (string, error)

// Get calls s and marks its failure with [ErrUnavailable].
func (s Source) Get(ctx context.Context) (string, error) {
	text, err := s(ctx)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return text, nil
}

// Within is [Source.Get] with a timeout, unless that is zero.
func (s Source) Within(ctx context.Context, timeout time.Duration) (string, error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return s.Get(ctx)
}

// Choose returns the source of a pool's passwords, or nil if the DSN's password applies. The arguments are the Source
// that the program set, the values of password_file, and whether the DSN has a password.
func Choose(given Source, files []string, password bool) (Source, error) {
	switch {
	case given != nil && (password || len(files) > 0):
		return nil, errors.New("dsn has a password or the option password_file, but each connection gets a token or a password of its own: remove it")
	case len(files) == 0:
		return given, nil
	case password:
		return nil, Both(PasswordFile)
	case len(files) > 1:
		return nil, errors.New("dsn has the option password_file twice: remove one")
	}
	return File(PasswordFile, files[0])
}

// A tool that rotates a file may first empty or remove it. A Source waits this long for the new content.
const (
	patience = time.Second
	pause    = 20 * time.Millisecond
)

// File returns a source that reads the file that a DSN's option names. It fails if the file has no
// secret now. A pipe can be read only once, so its text is cached.
func File(option, path string) (Source, error) {
	if path == "" {
		return nil, fmt.Errorf("dsn option %s is empty: name a file", option)
	}
	if absolute, err := filepath.Abs(path); err == nil { // the program may change its directory
		path = absolute
	}
	source := func(ctx context.Context) (string, error) {
		for waited := time.Duration(0); ; waited += pause {
			text, err := read(option, path)
			if err == nil || waited >= patience {
				return text, err
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return "", err
			}
		}
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		text, err := read(option, path)
		if err != nil {
			return nil, err
		}
		return func(context.Context) (string, error) { return text, nil }, nil
	}
	if _, err := source(context.Background()); err != nil {
		return nil, err
	}
	return source, nil
}

func read(option, path string) (string, error) {
	text, err := secret.ReadFile(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("dsn option %s: %w: name a file that this user can read", option, err)
	case text == "":
		return "", fmt.Errorf("dsn option %s: the file is empty: write the secret into it", option)
	}
	return text, nil
}

// Both returns the error for a DSN that has both a password and the given option.
func Both(option string) error {
	return fmt.Errorf("dsn has both a password and the option %s: remove one", option)
}
