package sqlite_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

func TestFileOfAnotherUser(t *testing.T) {
	f := fresh(t, 1)
	f.OK(f.DB.Close())
	folder := filepath.Dir(f.DSN)
	for path, mode := range map[string]os.FileMode{filepath.Dir(folder): 0o755, folder: 0o555, f.DSN: 0o444} {
		f.OK(os.Chmod(path, mode))
	}
	defer func() { _ = os.Chmod(folder, 0o700) }()
	if os.Geteuid() == 0 {
		// Root ignores file permissions, so this thread accesses files as the user nobody.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		f.OK(syscall.Setfsuid(65534))
		defer func() { _ = syscall.Setfsuid(0) }()
	}
	_, inspect := f.Store.Inspect(f.Context(), open(t, f.DSN))
	_, migrate := f.Store.Migrate(f.Context(), openDSN(t, f.DSN))
	for _, err := range []error{open(t, f.DSN).PingContext(f.Context()), inspect, migrate} {
		if err == nil || !strings.Contains(err.Error(), "(1544)") || strings.Count(err.Error(), "run as the file's owner") != 1 {
			t.Errorf("got %v, want error 1544 with its remedy once", err)
		}
	}
}
