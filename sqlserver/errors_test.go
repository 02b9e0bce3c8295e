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
	"github.com/outbox-suite/outbox/internal/login"
	"github.com/outbox-suite/outbox/internal/step"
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

// severed imitates an mssql.ServerError, whose cause cannot be set outside the driver.
func severed() error { return mssql.ServerError{} }

// TestClassify covers the driver's errors and what the server reports.
func TestClassify(t *testing.T) {
	dial := &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	reset := &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", syscall.ECONNRESET)}
	for name, c := range map[string]struct {
		err  error
		want dialect.Class
	}{
		"Nil":            {nil, dialect.Other},
		"Unknown":        {errors.New("unknown"), dialect.Other},
		"Duplicate":      {raised(2627), dialect.Duplicate},
		"DuplicateIndex": {raised(2601), dialect.Duplicate},
		"Wrapped":        {fmt.Errorf("enqueue: %w", raised(2627)), dialect.Duplicate},
		"Joined":         {errors.Join(errors.New("x"), raised(1205)), dialect.Conflict},
		"First":          {raised(2627, 3621), dialect.Duplicate},
		"Doomed":         {raised(1205, 3998), dialect.Conflict},
		"DoomedByOther":  {raised(547, 3998), dialect.Conflict},
		"Last":           {raised(8134, 208), dialect.Missing},
		"NoList":         {mssql.Error{Number: 1222}, dialect.Conflict},
		"Snapshot":       {raised(3960), dialect.Conflict},
		"Aborted": {
			mssql.Error{Message: "server does not have an active transaction: the transaction was aborted by the server"}, dialect.Conflict,
		},
		"NoReason":      {mssql.Error{Message: "Request failed but didn't provide reason"}, dialect.Other},
		"Login":         {mssql.Error{Number: 18456, Message: "login error: Login failed for user"}, dialect.Other},
		"LoginPaused":   {mssql.Error{Number: 40613, Message: "login error: Database is not currently available"}, dialect.Transient},
		"ReadOnly":      {raised(3906), dialect.ReadOnly},
		"Secondary":     {raised(978), dialect.ReadOnly},
		"Syntax":        {raised(102), dialect.Other},
		"Permission":    {raised(229), dialect.Other},
		"TooLong":       {raised(2628), dialect.Other},
		"Check":         {raised(547), dialect.Other},
		"Plan":          {raised(8622), dialect.Other},
		"Column":        {raised(207), dialect.Missing},
		"HintedIndex":   {raised(308), dialect.Missing},
		"HintedKey":     {raised(307), dialect.Missing},
		"VersionsGone":  {raised(3966), dialect.Conflict},
		"Gone":          {raised(3971), dialect.Conflict},
		"LogFull":       {raised(9002), dialect.Transient},
		"Governor":      {raised(8649), dialect.Transient},
		"CPULimit":      {raised(10961), dialect.Transient},
		"TempdbLimit":   {raised(1138), dialect.Transient},
		"Workers":       {raised(10928), dialect.Transient},
		"Connections":   {raised(17809), dialect.Transient},
		"LogonTrigger":  {raised(17892), dialect.Transient},
		"NoSecret":      {fmt.Errorf("%w: %w", login.ErrUnavailable, syscall.ENOENT), dialect.Transient},
		"AzureBusy":     {raised(40501), dialect.Transient},
		"AzureTooMany":  {raised(49918), dialect.Transient},
		"AzureFailed":   {raised(40197), dialect.OutcomeUnknown},
		"Killed":        {raised(596), dialect.OutcomeUnknown},
		"Network":       {raised(10054), dialect.OutcomeUnknown},
		"Severed":       {severed(), dialect.OutcomeUnknown},
		"SeveredCommit": {fmt.Errorf("commit: %w", severed()), dialect.OutcomeUnknown},
		"Stream":        {mssql.StreamError{InnerError: errors.New("did not get cancellation confirmation from the server")}, dialect.OutcomeUnknown},
		"NotSent":       {mssql.RetryableError{}, dialect.Transient},
		"NotSentAgain":  {fmt.Errorf("begin: %w", mssql.RetryableError{}), dialect.Transient},
		"BadConn":       {driver.ErrBadConn, dialect.Transient},
		"ConnDone":      {sql.ErrConnDone, dialect.Transient},
		"TxDone":        {sql.ErrTxDone, dialect.Other},
		"Refused":       {fmt.Errorf("unable to open tcp connection with host 'h:1433': %w", dial), dialect.Transient},
		"Reset":         {reset, dialect.OutcomeUnknown},
		"EOF":           {io.EOF, dialect.OutcomeUnknown},
		"Cut":           {io.ErrUnexpectedEOF, dialect.OutcomeUnknown},
		"Closed":        {net.ErrClosed, dialect.OutcomeUnknown},
		"TLS":           {fmt.Errorf("TLS Handshake failed: %w", &tls.CertificateVerificationError{Err: errors.New("no")}), dialect.Other},
		"Cancelled":     {context.Canceled, dialect.OutcomeUnknown},
		"Deadline":      {fmt.Errorf("%w: %w", context.DeadlineExceeded, sql.ErrTxDone), dialect.OutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			if got := sqlserver.New().Classify(c.err); got != c.want {
				t.Errorf("%v (%T) is %v, want %v", c.err, c.err, got, c.want)
			}
		})
	}
}

// TestOverLimit tells work that is too large from a wait and from a busy server.
func TestOverLimit(t *testing.T) {
	store, err := sqlserver.New().Bind(dialect.Tables{Prefix: "x", Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	for want, numbers := range map[bool][]int32{
		true:  {1138, 1204, 8649, 8657, 10961, 40549, 40550, 40551, 40552, 40553},
		false: {1205, 1222, 8645, 10928, 17809, 40197, 40501},
	} {
		for _, n := range numbers {
			err := fmt.Errorf("purge: %w", raised(n, 3621))
			if got, class := step.OverLimit(t.Context(), store, err), sqlserver.New().Classify(err); got != want || class == dialect.Other {
				t.Errorf("error %d: over the limit is %t, the class %v", n, got, class)
			}
		}
	}
}

// TestUnreachable classifies the driver's real errors for a closed port and a dropped
// connection.
func TestUnreachable(t *testing.T) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := listener.Addr().String()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	db, err := sqlserver.Open("sqlserver://me:s3cret@" + addr + "?database=x")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	store := bind(t)
	_, err = store.Poll(t.Context(), db, "me", 1)
	if got := sqlserver.New().Classify(err); err == nil || got != dialect.OutcomeUnknown && got != dialect.Transient {
		t.Errorf("broken off: %v (%T) is %v", err, err, got)
	}
	_ = listener.Close()
	_, err = store.Poll(t.Context(), db, "me", 1)
	if got := sqlserver.New().Classify(err); got != dialect.Transient {
		t.Errorf("refused: %v (%T) is %v", err, err, got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, _, err = store.Claim(ctx, db, 1, "me", time.Second)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
}
