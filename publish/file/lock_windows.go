package file

import (
	"os"

	"golang.org/x/sys/windows"
)

// lockFile waits for an exclusive lock on f. Closing f or ending the process releases it.
//
// Windows locks block reads and writes, so this one covers a single byte far past the end.
func lockFile(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := conn.Control(func(handle uintptr) {
		at := windows.Overlapped{OffsetHigh: 1 << 30}
		err = windows.LockFileEx(windows.Handle(handle), windows.LOCKFILE_EXCLUSIVE_LOCK, 0, 1, 0, &at)
	})
	if err != nil {
		return os.NewSyscallError("LockFileEx", err)
	}
	return controlErr
}

// syncFolder does nothing, because NTFS journals changes to directories.
func syncFolder(string) error { return nil }
