package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/operators/schemaglob"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// ErrItself means that a relay would publish into the outbox that it serves. The receiver would store
// each message once more and then drop it as a duplicate.
var ErrItself = cli.Usagef("the publisher is the outbox itself, which would lose its messages: name the consumer's outbox, as in #prefix=billing; " +
	"if it is a copy, run outbox migrate --new-identity on the copy")

// PurgeAdvice is logged when a receiver starts, because no receiver purges its own records.
const PurgeAdvice = "the consumer's inbox table keeps the id of each message: to purge old ones, run the consumer's relay with --inbox-retention 720h"

// databaseKind is only an entry of the help. The engines have the schemes.
var databaseKind = kind{
	publisherForm: form{"postgres://host/db#prefix=billing", `into the consumer's own outbox, with the DSN of any engine;
accepted when committed; the options prefix, schema,
max_backlog and max_payload follow a #`},
	sourceForm: form{"postgres://host/db#topics=orders,refunds", `a producer's outbox, with the DSN of any engine; see
outbox subscribers; further options after the #: name,
prefix, schema, source`},
}

// IsDatabase reports whether a publisher's URL is a DSN.
func IsDatabase(publish string) bool {
	_, err := database.EngineOf(publish)
	return err == nil && !strings.HasPrefix(strings.ToLower(publish), "file:")
}

var misplacedOption = regexp.MustCompile(`[?&](prefix|max_backlog|max_payload|topics|topic_prefix)=`)

// A direct publisher stores messages in another outbox. It publishes only through [From].
type direct struct {
	server database.Server
	tables database.Target
	cfg    receive.Config

	mu       sync.Mutex
	receiver *receive.Receiver
	lanes    int
}

var firstOption = regexp.MustCompile(`^#(prefix|schema|max_backlog|max_payload|topics|topic_prefix|source|name)=`)

// CutOptions splits a DSN at the # before its options. MySQL's form and pairs allow a # in the password too.
func CutOptions(publish string) (dsn, options string) {
	i := strings.LastIndex(publish, "#")
	if i < 0 || strings.Contains(publish[i:], "@") {
		return publish, ""
	}
	if strings.Count(database.PairsPassword(publish), "#") == strings.Count(publish, "#") && !firstOption.MatchString(publish[i:]) {
		return publish, ""
	}
	return publish[:i], publish[i+1:]
}

// parseDatabase reads a DSN with the known options, and opens nothing. The query belongs to the driver, so options follow a #.
func (b *brokerURL) parseDatabase(url string, known ...string) (server database.Server, tables database.Target) {
	var query string
	server.DSN, query = CutOptions(url)
	if server.Engine, b.err = database.EngineOf(server.DSN); b.err != nil {
		return server, tables
	}
	b.scheme = server.Engine.Name
	b.parseOptions(query, known...)
	if last := len(known) - 1; b.err != nil { // the error may quote a part of the password
		example := "prefix=billing&schema=app"
		if b.receives {
			example = "topics=orders,refunds&schema=app"
		}
		b.err = fmt.Errorf("%s: what follows the # is wrong: give %s and %s at most once, as in #%s, and percent-encode any other #",
			b.scheme, strings.Join(known[:last], ", "), known[last], example)
	}
	if m := misplacedOption.FindStringSubmatch(server.DSN); m != nil {
		b.failf("option %s is not the driver's: write it after a #, as in #%[1]s=VALUE", m[1])
	}
	return server, database.Target{Schema: b.options["schema"], Prefix: b.options["prefix"]}
}

// openDatabase returns a direct publisher.
func openDatabase(b *brokerURL, url string) (_ relay.Publisher, err error) {
	d := new(direct)
	d.server, d.tables = b.parseDatabase(url, "prefix", "schema", "max_backlog", "max_payload")
	d.cfg = receive.Config{MaxBacklog: b.number("max_backlog"), MaxPayload: b.number("max_payload")}
	if b.err != nil {
		return nil, b.err
	}
	_, err = d.server.Engine.Path(d.server.DSN)
	if err == nil {
		d.server.DB, err = d.server.Engine.Open(d.server.DSN)
	}
	if err != nil {
		return nil, fmt.Errorf("publish: %w", err)
	}
	if err := d.server.CheckReceiver(d.tables, d.cfg); err != nil {
		return nil, errors.Join(fmt.Errorf("publish: %w", err), d.Close())
	}
	return d, nil
}

// Publish implements [relay.Publisher]. It refuses all messages, since it cannot tell where they are from.
func (*direct) Publish(_ context.Context, messages []relay.Message) []error {
	return slices.Repeat([]error{relay.Unavailable(errors.New("the publisher does not know its relay's outbox"))}, len(messages))
}

// Close writes the receiver's last report and closes the database.
func (d *direct) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.receiver != nil {
		_ = d.receiver.Close() // it cannot fail
	}
	return d.server.DB.Close()
}

// An Origin is the outbox that a relay serves, or the outboxes of a pattern.
type Origin struct {
	Server database.Server
	Tables database.Target
	Log    *slog.Logger
	// Refused, if set, gets [ErrItself] when the publisher finds that it leads back to the origin.
	Refused func(error)
}

// From returns the publisher for the relay of one origin. Only a database needs to know that, so any other
// publisher is returned as it is. It fails if the DSNs' text shows that the publisher is the origin.
func From(publisher relay.Publisher, origin Origin) (relay.Publisher, error) {
	d, ok := publisher.(*direct)
	if !ok {
		return publisher, nil
	}
	r := &route{direct: d, origin: origin}
	own, ok := r.suspect(d.tables.Schema)
	sameTables := own.Schema == d.tables.Schema && cmp.Or(own.Prefix, outbox.DefaultPrefix) == cmp.Or(d.tables.Prefix, outbox.DefaultPrefix)
	if ok && sameTables && origin.Server.DSN == d.server.DSN {
		return nil, ErrItself
	}
	return r, nil
}

// A route publishes from one origin. Before its first message and after each failure, it checks that
// the target is ready and is not the origin.
type route struct {
	*direct
	origin  Origin
	checked atomic.Pointer[receive.Receiver] // nil while a check is due
}

// Publish implements [relay.Publisher].
func (r *route) Publish(ctx context.Context, messages []relay.Message) []error {
	receiver, err := r.ready(ctx)
	if err != nil {
		return slices.Repeat([]error{relay.Unavailable(err)}, len(messages))
	}
	errs := receiver.Publish(ctx, messages)
	if len(errs) > 0 && errors.As(errs[0], new(*outbox.Error)) {
		r.checked.Store(nil)
	}
	return errs
}

// KeepsOrder implements [relay.Orderer].
func (*route) KeepsOrder() bool { return true }

// Probe implements [relay.Prober].
func (r *route) Probe(ctx context.Context) (relay.Broker, error) {
	receiver, err := r.ready(ctx)
	if err != nil {
		return relay.Broker{}, err
	}
	return receiver.Probe(ctx)
}

// ready returns the receiver, after a check if one is due.
func (r *route) ready(ctx context.Context) (*receive.Receiver, error) {
	if receiver := r.checked.Load(); receiver != nil {
		return receiver, nil
	}
	o, err := r.server.Open(ctx, r.tables)
	if err != nil && o != nil {
		own := "" // the relay's own outbox is no advice
		if r.origin.Server.DSN == r.server.DSN && r.origin.Tables.Schema == r.tables.Schema {
			own = cmp.Or(r.origin.Tables.Prefix, outbox.DefaultPrefix)
		}
		err = o.Suggest(ctx, err, "#prefix=", own)
	}
	if err != nil {
		return nil, fmt.Errorf("the consumer's outbox with prefix %q: %w", cmp.Or(r.tables.Prefix, outbox.DefaultPrefix), err)
	}
	if err := r.differs(ctx, o); err != nil {
		return nil, err
	}
	receiver, err := r.receiverOf(o.Outbox, cmp.Or(r.origin.Log, slog.Default()))
	r.checked.Store(receiver)
	return receiver, err
}

// receiverOf returns the receiver that all routes share. It makes another if the tables were created anew with
// another number of lanes.
func (d *direct) receiverOf(o *outbox.Outbox, log *slog.Logger) (*receive.Receiver, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lanes != o.Tables().Lanes {
		d.cfg.Logger = log
		receiver, err := receive.New(o, d.cfg)
		if err != nil {
			return nil, err
		}
		log.Info(PurgeAdvice)
		d.receiver, d.lanes = receiver, o.Tables().Lanes
	}
	return d.receiver, nil
}

// suspect returns the origin's tables that could be the target's, judging by engine and names.
func (r *route) suspect(schema string) (own database.Target, ok bool) {
	own = r.origin.Tables
	if d := r.origin.Server.Engine.Dialect(); schemaglob.Is(d, own.Schema) {
		if !schemaglob.Match(schemaglob.Fold(d, own.Schema), schemaglob.Fold(d, schema)) {
			return own, false
		}
		own.Schema = schema
	}
	return own, r.origin.Server.Engine.Name == r.server.Engine.Name &&
		strings.EqualFold(cmp.Or(own.Prefix, outbox.DefaultPrefix), cmp.Or(r.tables.Prefix, outbox.DefaultPrefix))
}

// differs fails unless the target is known to be another outbox than the origin. It reads the origin's
// identity last, so that a migration in between cannot hide a match.
func (r *route) differs(ctx context.Context, target *database.Opened) error {
	tables, ok := r.suspect(target.Found.Schema)
	if !ok {
		return nil
	}
	if target.Found.Identity == "" {
		return errors.New("the consumer's outbox has no id, so it may be the relay's own: run outbox migrate on it")
	}
	if err := r.origin.Server.Exists(); err != nil {
		return fmt.Errorf("the relay's own outbox: %w", err)
	}
	own, err := tables.Bind(ctx, r.origin.Server.DB, r.origin.Server.Engine)
	switch {
	case err != nil:
		return fmt.Errorf("the relay's own outbox: %w", err)
	case own.Found.Identity != target.Found.Identity:
		return nil
	case r.origin.Refused != nil:
		r.origin.Refused(ErrItself)
	}
	return ErrItself
}
