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
	e := fresh(t, 1)
	e.must(e.db.Close())
	folder := filepath.Dir(e.path)
	for path, mode := range map[string]os.FileMode{filepath.Dir(folder): 0o755, folder: 0o555, e.path: 0o444} {
		e.must(os.Chmod(path, mode))
	}
	defer func() { _ = os.Chmod(folder, 0o700) }()
	if os.Geteuid() == 0 {
		// Root ignores file permissions, so this thread accesses files as the user nobody.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		e.must(syscall.Setfsuid(65534))
		defer func() { _ = syscall.Setfsuid(0) }()
	}
	_, inspect := e.store.Inspect(e.ctx, open(t, e.path))
	_, migrate := e.store.Migrate(e.ctx, openDSN(t, e.path))
	for _, err := range []error{open(t, e.path).PingContext(e.ctx), inspect, migrate} {
		if err == nil || !strings.Contains(err.Error(), "(1544)") || strings.Count(err.Error(), "run as the file's owner") != 1 {
			t.Errorf("got %v, want error 1544 with its remedy once", err)
		}
	}
}
