//go:build unix

package database

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestDriversFilesHaveLimits(t *testing.T) {
	dir := t.TempDir()
	big := filepath.Join(dir, "cwallet.sso")
	if err := os.WriteFile(big, make([]byte, 1<<20+1), 0o600); err != nil {
		t.Fatal(err)
	}
	refuses := func(dsn, want string) {
		t.Helper()
		e, _ := EngineOf(dsn)
		if _, err := e.Open(dsn); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", dsn, err, want)
		}
	}
	for dsn, options := range map[string]string{
		"postgres://u@127.0.0.1:1/d?":  "sslrootcert sslcert sslkey passfile servicefile",
		"host=127.0.0.1 port=1 ":       "sslrootcert passfile",
		"server=127.0.0.1,1;":          "certificate ServerCertificate",
		"sqlserver://u:p@127.0.0.1:1?": "certificate ServerCertificate",
	} {
		for option := range strings.FieldsSeq(options) {
			refuses(dsn+option+"="+big, strings.ToLower(option)+": the file is larger than 1024 KiB")
		}
	}
	refuses("oracle://u:p@127.0.0.1:1/s?WALLET="+dir, "wallet: the file is larger")
	refuses("postgres://u@127.0.0.1:1/d?passfile=%2Fdev%2Fzero", "passfile: the file is a device")
	t.Setenv("PGPASSFILE", big)
	refuses("postgres://u@127.0.0.1:1/d", "PGPASSFILE: the file is larger")
}

func TestDriversReadPipes(t *testing.T) {
	const dsn = "postgres://u@127.0.0.1:1/d?passfile="
	dir := t.TempDir()
	silent, written := filepath.Join(dir, "silent"), filepath.Join(dir, "written")
	r, w, err := os.Pipe()
	if err := errors.Join(err, syscall.Mkfifo(silent, 0o600), syscall.Mkfifo(written, 0o600), w.Close()); err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_, err = bounded(OpenPostgres, postgresFiles, time.Millisecond)(dsn + silent)
	if !strings.HasPrefix(fmt.Sprint(err), "dsn option passfile: the file did not end") {
		t.Error(err)
	}
	go func() { _ = os.WriteFile(written, nil, 0) }()
	for path, wait := range map[string]time.Duration{written: time.Minute, os.DevNull: 0, fmt.Sprint("/dev/fd/", r.Fd()): 0} {
		db, err := bounded(OpenPostgres, postgresFiles, wait)(dsn + path)
		if err != nil {
			t.Fatal(path, err)
		}
		_ = db.Close()
	}
	if err := os.WriteFile(silent, nil, 0); err != nil { // ends the abandoned read
		t.Error(err)
	}
}
