package file

import (
	"os"
	"syscall"
	"unsafe"
)

var lockFileEx = syscall.NewLazyDLL("kernel32.dll").NewProc("LockFileEx")

const lockExclusive = 2 // LOCKFILE_EXCLUSIVE_LOCK

// lockFile waits for an exclusive lock on f. Closing f or ending the process releases it.
//
// Windows locks block reads and writes, so this one covers a single byte far past the end.
func lockFile(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := conn.Control(func(handle uintptr) {
		at := syscall.Overlapped{Offset: 0, OffsetHigh: 1 << 30}
		if ok, _, callErr := lockFileEx.Call(handle, lockExclusive, 0, 1, 0, uintptr(unsafe.Pointer(&at))); ok == 0 {
			err = os.NewSyscallError("LockFileEx", callErr)
		}
	})
	if err != nil {
		return err
	}
	return controlErr
}

// syncFolder does nothing, because NTFS journals changes to directories.
func syncFolder(string) error { return nil }
