package tds

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// levels are the isolation levels by their number in TDS. Level 0 keeps the session's level.
var levels = []string{"", "READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE", "SNAPSHOT"}

// settings holds the values that SET changes.
type settings struct {
	level       string
	xactAbort   bool
	lockTimeout string
}

// A session is one client's state and its PostgreSQL connection.
type session struct {
	settings
	server    *Server
	pg        *pgconn.PgConn
	pgTimeout string // the lock timeout that is set on pg
	prepared  map[string]*pgconn.StatementDescription
	out       reply
	nested    bool // the transaction has had a second BEGIN

	// written and waited say what the running statement has done; see hear.
	written []version
	waited  bool
}

func (s *session) close(ctx context.Context) {
	s.server.writes.end(s)
	if s.pg != nil {
		_ = s.pg.Close(ctx)
	}
}

func (s *session) inTx() bool { return s.pg != nil && s.pg.TxStatus() != 'I' }

func (s *session) answer(ctx context.Context, r *request) reply {
	// A server still works on a request while the first packets of a long reply are under way.
	interrupts := len(s.out) > packetSize
	s.out = nil
	if r.kind == packetAttention {
		if interrupts && s.xactAbort && s.inTx() {
			_ = s.control(ctx, "ROLLBACK") // if this fails, the session ends
			s.out.transaction(false)
		}
		s.out.done(doneAttention)
		return s.out
	}
	before := s.inTx()
	err := s.handle(ctx, r)
	if s.inTx() != before {
		s.out.transaction(!before)
	}
	if err != nil {
		s.out.failed(numbered(err))
	} else {
		s.out.done(0)
	}
	return s.out
}

func (s *session) handle(ctx context.Context, r *request) error {
	if r.kind == packetLogin {
		return s.login(ctx, r)
	}
	if s.pg == nil {
		return errors.New("not logged in")
	}
	if r.reset {
		s.settings = settings{level: s.level} // a pooled session keeps its level
		if s.inTx() {
			if err := s.control(ctx, "ROLLBACK"); err != nil {
				return err
			}
		}
	}
	r.skipHeaders()
	switch r.kind {
	case packetBatch:
		return s.batch(ctx, fromUTF16(r.data), map[string]value{})
	case packetRPC:
		text, args, err := r.call()
		if err != nil {
			return err
		}
		// A SET inside sp_executesql ends with the call.
		defer func(outer settings) { s.settings = outer }(s.settings)
		err = s.batch(ctx, text, args)
		for i := 0; err == nil && i < len(r.outputs); i++ {
			err = s.out.output(r.outputs[i], args[strings.ToUpper(r.outputs[i])])
		}
		return err
	case packetTransaction:
		switch r.number(2) {
		case requestBegin:
			if level := levels[r.number(1)]; level != "" {
				s.level = level
			}
			return s.begin(ctx)
		case requestCommit:
			return s.commit(ctx)
		}
		return s.control(ctx, "ROLLBACK")
	}
	return fmt.Errorf("unknown packet type %d", r.kind)
}

func (s *session) login(ctx context.Context, r *request) (err error) {
	config := s.server.own.Config.Copy()
	config.OnNotice = s.hear
	user, secret, readOnly := r.login()
	switch want, known := s.server.secrets.Load(user); {
	case !known && user != "":
		config.User, config.Password = user, secret
	case want != secret:
		return &serverError{18456, "login failed"}
	}
	config.RuntimeParams["default_transaction_read_only"] = strconv.FormatBool(readOnly || s.server.secondary.Load())
	if s.pg, err = pgconn.ConnectConfig(context.WithoutCancel(ctx), config); err == nil {
		s.out.loggedIn()
	}
	return err
}

// control runs SQL that an attention (a client's cancel request) must not interrupt.
func (s *session) control(ctx context.Context, sql string) error {
	if sql == "ROLLBACK" {
		s.server.writes.end(s) // a rollback restores rows before it frees their locks
	}
	err := s.pg.Exec(context.WithoutCancel(ctx), sql).Close()
	if !s.inTx() {
		s.nested = false
		s.server.writes.end(s)
	}
	return err
}

// begin starts a transaction. SQL Server's locking levels all read the newest committed
// rows, which is PostgreSQL's READ COMMITTED.
func (s *session) begin(ctx context.Context) error {
	if err := s.syncTimeout(ctx); err != nil {
		return err
	}
	if s.level == "SNAPSHOT" {
		return s.control(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL standin.trancount = 1")
	}
	return s.control(ctx, "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL standin.trancount = 1")
}

// commit commits the transaction. In a nested one, it only lowers @@TRANCOUNT.
func (s *session) commit(ctx context.Context) error {
	if s.nested {
		s.nested = false
		return s.control(ctx, "SET LOCAL standin.trancount = 1")
	}
	return s.control(ctx, "COMMIT")
}

// syncTimeout sets PostgreSQL's lock timeout. It lasts only if it is set between transactions, where no rollback undoes it.
func (s *session) syncTimeout(ctx context.Context) error {
	if s.pgTimeout == s.lockTimeout {
		return nil
	}
	if s.inTx() {
		return s.control(ctx, "SET LOCAL lock_timeout = 0"+s.lockTimeout)
	}
	s.pgTimeout = s.lockTimeout
	return s.control(ctx, "SET lock_timeout = 0"+s.lockTimeout)
}

// batch runs a batch, unless the server's [Planner] refuses it.
func (s *session) batch(ctx context.Context, text string, args map[string]value) error {
	switch p := s.server.planner.Load(); {
	case p == nil || !p.Refuses(text):
		return s.run(ctx, text, args)
	case p.Late:
		return cmp.Or(s.run(ctx, text, args), error(errNoPlan))
	}
	return errNoPlan
}

func (s *session) run(ctx context.Context, text string, args map[string]value) error {
	statements, err := translate(text)
	if err != nil {
		return err
	}
	for _, st := range statements {
		switch verb, rest, _ := strings.Cut(st.sql, " "); {
		case verb == "SET":
			err = s.set(rest)
		case st.sql == "BEGIN TRANSACTION" && s.inTx():
			s.nested = true
			err = s.control(ctx, "SET LOCAL standin.trancount = 2")
		case st.sql == "BEGIN TRANSACTION":
			err = s.begin(ctx)
		case st.sql == "COMMIT":
			err = s.commit(ctx)
		case st.sql == "ROLLBACK":
			err = s.control(ctx, st.sql)
		default:
			err = s.atomically(ctx, st, args)
		}
		if err != nil {
			return err
		}
	}
	s.server.Executed(text)
	return nil
}

func (s *settings) set(option string) error {
	switch name, to, _ := strings.Cut(option, " "); {
	case name == "XACT_ABORT" && (to == "ON" || to == "OFF"):
		s.xactAbort = to == "ON"
	case name == "LOCK_TIMEOUT":
		s.lockTimeout = to
	default:
		return fmt.Errorf("unknown setting %s", option)
	}
	return nil
}

// atomically runs a statement. An error undoes that statement alone, but a deadlock, an
// update conflict and any error with XACT_ABORT ON undo the transaction.
func (s *session) atomically(ctx context.Context, st *statement, args map[string]value) error {
	if err := s.syncTimeout(ctx); err != nil {
		return err
	}
	guarded := s.inTx() && !s.xactAbort
	if guarded {
		if err := s.control(ctx, "SAVEPOINT s"); err != nil {
			return err
		}
	}
	switch err := s.isolated(ctx, st, args); {
	case err == nil && guarded:
		return s.control(ctx, "RELEASE s")
	case err == nil:
		return nil
	case guarded && numbered(err).number != deadlock && numbered(err).number != updateConflict:
		return errors.Join(err, s.control(ctx, "ROLLBACK TO s; RELEASE s"))
	default:
		return errors.Join(err, s.control(ctx, "ROLLBACK"))
	}
}

// isolated runs a statement as the database's settings and the session's level demand.
func (s *session) isolated(ctx context.Context, st *statement, args map[string]value) error {
	options := s.server.options
	if s.level == "SNAPSHOT" && !options.AllowSnapshotIsolation && st.usesTable() {
		return &serverError{3952, "snapshot isolation is not allowed in this database; allow it with ALTER DATABASE"}
	}
	if options.ReadCommittedSnapshot {
		return s.execute(ctx, st, args)
	}
	s.written, s.waited = nil, false
	answered := len(s.out)
	err := s.amongWrites(ctx, st, args)
	if err == nil && s.waited && strings.HasPrefix(strings.ToUpper(st.sql), "SELECT") {
		// PostgreSQL's snapshot is older than the commit that the read waited for.
		s.out = s.out[:answered]
		err = s.amongWrites(ctx, st, args)
	}
	if err != nil {
		return err
	}
	if s.inTx() {
		s.server.writes.add(s, s.written)
	}
	if st.creates == "" {
		return nil
	}
	return s.control(ctx, "CREATE TRIGGER announce AFTER INSERT OR UPDATE OR DELETE ON "+st.creates+" FOR EACH ROW EXECUTE FUNCTION sys.announce()")
}

// amongWrites runs a statement whose reads meet other sessions' uncommitted writes.
func (s *session) amongWrites(ctx context.Context, st *statement, args map[string]value) error {
	variables, some := s.server.writes.variables(s, st.locking.reads)
	if !some || s.level == "SNAPSHOT" {
		return s.execute(ctx, st, args)
	}
	maps.Copy(args, variables)
	return s.execute(ctx, st.locking, args)
}

func (s *session) execute(ctx context.Context, st *statement, args map[string]value) error {
	if st.readPast && (s.level == "SNAPSHOT" || s.level == "SERIALIZABLE") {
		return &serverError{650, "READPAST needs READ COMMITTED or REPEATABLE READ"}
	}
	var oids []uint32
	var values [][]byte
	for _, name := range st.variables {
		v, ok := args[name]
		if !ok {
			return &serverError{137, "undeclared variable " + name}
		}
		oids, values = append(oids, v.oid), append(values, v.data)
	}
	prepared, err := s.prepare(ctx, st, oids)
	if err == nil && st.first != "" {
		err = s.pg.Exec(ctx, st.first).Close()
	}
	if err != nil {
		return err
	}
	format := []int16{pgtype.BinaryFormatCode}
	if st.into != "" {
		result := s.pg.ExecPrepared(ctx, prepared.Name, values, format, format).Read()
		if result.Err == nil {
			args[st.into] = value{prepared.Fields[0].DataTypeOID, result.Rows[0][0]}
		}
		return result.Err
	}
	result := s.pg.ExecPrepared(ctx, prepared.Name, values, format, nil).Read()
	args[rowCount] = value{pgtype.Int8OID, binary.BigEndian.AppendUint64(nil, uint64(result.CommandTag.RowsAffected()))}
	if result.Err != nil || len(prepared.Fields) == 0 {
		return result.Err
	}
	return s.out.result(prepared.Fields, result.Rows)
}

// prepare compiles a statement once per session, and checks the indexes that its hints name.
func (s *session) prepare(ctx context.Context, st *statement, oids []uint32) (*pgconn.StatementDescription, error) {
	key := fmt.Sprint(st.sql, st.checks, oids)
	if prepared, ok := s.prepared[key]; ok {
		return prepared, nil
	}
	if st.checks != "" {
		if err := s.pg.Exec(ctx, st.checks).Close(); err != nil {
			return nil, err
		}
	}
	prepared, err := s.pg.Prepare(ctx, rand.Text(), st.sql, oids)
	if err == nil {
		s.prepared[key] = prepared
	}
	return prepared, err
}
