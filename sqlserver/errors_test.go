package sqlserver_test

import (
	"context"
	"crypto/tls"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

// raised builds a server error as the driver does: it has the number of the last message.
func raised(numbers ...int32) mssql.Error {
	var err mssql.Error
	var all []mssql.Error
	for _, n := range numbers {
		err = mssql.Error{Number: n, Class: 14, Message: fmt.Sprint("message of ", n)}
		all = append(all, err)
	}
	err.All = all
	return err
}

// TestClassifyValues covers the driver's errors and what the server reports.
func TestClassifyValues(t *testing.T) {
	dial := &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	reset := &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", syscall.ECONNRESET)}
	values := storetest.Values{
		// If an error has several messages, the first one with a known class decides.
		dialect.Duplicate: {raised(2627, 3621)},
		dialect.Missing:   {raised(8134, 208)},
		dialect.Conflict: {
			raised(1205, 3998), raised(547, 3998),
			mssql.Error{Number: 1222}, // without a list of messages
			mssql.Error{Message: "server does not have an active transaction: the transaction was aborted by the server"},
		},
		dialect.Transient: {
			mssql.Error{Number: 40613, Message: "login error: Database is not currently available"},
			mssql.RetryableError{},
			driver.ErrBadConn,
			fmt.Errorf("%w: %w", login.ErrUnavailable, syscall.ENOENT),
			fmt.Errorf("unable to open tcp connection with host 'h:1433': %w", dial),
		},
		dialect.OutcomeUnknown: {
			mssql.ServerError{}, // only the driver can set its cause
			mssql.StreamError{InnerError: errors.New("did not get cancellation confirmation from the server")},
			reset, io.EOF, io.ErrUnexpectedEOF, net.ErrClosed,
			fmt.Errorf("%w: %w", context.DeadlineExceeded, sql.ErrTxDone),
		},
		dialect.Other: {
			mssql.Error{Message: "Request failed but didn't provide reason"},
			mssql.Error{Number: 18456, Message: "login error: Login failed for user"},
			fmt.Errorf("TLS Handshake failed: %w", &tls.CertificateVerificationError{Err: errors.New("no")}),
		},
	}
	storetest.Add(values, func(n int32) error { return raised(n) }, map[dialect.Class][]int32{
		dialect.Duplicate:      {2601, 2627},
		dialect.Conflict:       {1205, 3960, 3966, 3971},
		dialect.ReadOnly:       {978, 3906},
		dialect.Missing:        {207, 307, 308},
		dialect.Transient:      {1138, 8649, 9002, 10928, 10961, 17809, 17892, 40501, 49918},
		dialect.OutcomeUnknown: {596, 10054, 40197},
		dialect.Other:          {102, 229, 547, 2628, 8622},
	})
	values.Check(t, sqlserver.New())
}

// TestOverLimit checks that OverLimit is true only for work that is too large, and not for a lock wait or a busy
// server.
func TestOverLimit(t *testing.T) {
	for want, numbers := range map[bool][]int32{
		true:  {1138, 1204, 8649, 8657, 10961, 40549, 40550, 40551, 40552, 40553},
		false: {1205, 1222, 8645, 10928, 17809, 40197, 40501},
	} {
		for _, n := range numbers {
			err := fmt.Errorf("purge: %w", raised(n, 3621))
			if got, class := batchsize.OverLimit(t.Context(), engine.New(nil, bind(t)), err), sqlserver.New().Classify(err); got != want || class == dialect.Other {
				t.Errorf("error %d: OverLimit is %t and the class %v, want %t and a known class", n, got, class, want)
			}
		}
	}
}

// TestUnreachable classifies the driver's real errors for a closed port and a dropped
// connection.
func TestUnreachable(t *testing.T) {
	f := storetest.Fixture{TB: t, Engine: &storetest.Engine{Dialect: sqlserver.New(), Open: sqlserver.Open}}
	store := bind(t)
	dropping := f.Open("sqlserver://me:s3cret@" + storetest.Listen(t, func(net.Conn) {}) + "?database=x")
	_, err := store.Poll(t.Context(), dropping, "me", 1)
	if got := sqlserver.New().Classify(err); got != dialect.OutcomeUnknown && got != dialect.Transient {
		t.Errorf("a dropped connection gives %v (%[1]T) of the class %v, want an unknown outcome or a transient error", err, got)
	}
	closed := f.Open("sqlserver://me:s3cret@" + storetest.ClosedAddress(t) + "?database=x")
	_, err = store.Poll(t.Context(), closed, "me", 1)
	f.HasClass(err, dialect.Transient)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err = store.Claim(ctx, closed, 1, "me", time.Second); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled Claim returned %v, want context.Canceled", err)
	}
}
