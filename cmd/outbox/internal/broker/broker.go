// Package broker turns the URL of --publish into a publisher, and that of --from into a receive.Source.
package broker

import (
	"cmp"
	"context"
	"log/slog"
	"net/url"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// Open returns the publisher for a URL and applies the publisher's defaults to unset fields of cfg.
// Errors never show the URL, which may hold a secret.
func Open(p *cli.Process, url, source string, cfg *relay.Config, log *slog.Logger) (relay.Publisher, error) {
	url = secret.Trim(url)
	switch err := cloudevents.CheckSource(source); {
	case url == "":
		return nil, cli.Usagef("no publisher: set OUTBOX_PUBLISH or give --publish, one of\n%s", Forms())
	case HasSchemaName(url) || HasSchemaName(source):
		return nil, cli.Usagef("%s works only in a shop file, in source and in a broker's option prefix: write the name here", shop.SchemaName)
	case err != nil:
		return nil, cli.Usage(err)
	case IsDatabase(url):
		cfg.Source = cmp.Or(cfg.Source, source)
		cfg.Destination = cmp.Or(cfg.Destination, noDestination)
		publisher, err := openDatabase(newURL(p, url), url)
		return publisher, optionError(err)
	case !strings.Contains(url, ":"):
		return nil, cli.Usagef("publisher has no colon: write it as one of\n%s", Forms())
	case kindOf(url).publisher == nil:
		return nil, cli.Usagef("publisher is unknown: use one of\n%s", Forms())
	}
	cfg.Destination = cmp.Or(cfg.Destination, firstHost(url), noDestination)
	if System(url) == "webhook" {
		cfg.PublishSize = cmp.Or(cfg.PublishSize, 1) // so that the publish timeout bounds one request
	}
	b := newURL(p, url)
	b.log = log
	publisher, err := kindOf(url).publisher(b, source)
	return publisher, optionError(err)
}

// noDestination is the destination of a publisher without a host. A relay needs a name to confirm a pause of another destination.
const noDestination = "(none)"

// firstHost returns the first host of a publisher's URL, in lower case and with any port. It returns "" if
// there is none, or if the host could be a part of the credentials.
func firstHost(url string) string {
	_, rest, ok := strings.Cut(url, "://")
	if !ok || System(url) == "file" || secret.TornAfterHost("://"+rest) {
		return ""
	}
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		rest = rest[:end]
	}
	host, _, _ := strings.Cut(rest[strings.LastIndex(rest, "@")+1:], ",")
	return strings.ToLower(host)
}

// OptionsOf returns the options of a broker's URL. It returns none for other publishers, and
// for options that cannot be read.
func OptionsOf(publish string) url.Values {
	_, query, _ := strings.Cut(publish, "?")
	options, err := url.ParseQuery(query)
	if kindOf(publish).destination == nil || err != nil {
		return url.Values{}
	}
	return options
}

// System returns the messaging.system attribute for a publisher's URL.
func System(publish string) string {
	if IsDatabase(publish) {
		engine, _ := database.EngineOf(publish)
		return engine.Name
	}
	scheme, _, _ := strings.Cut(publish, ":")
	return cmp.Or(kindOf(publish).system, strings.ToLower(scheme))
}

// LogDestination logs the name that --destination must have to select a relay's messages, if there is one.
func LogDestination(ctx context.Context, log *slog.Logger, name string, args ...any) {
	if name != noDestination && log != nil {
		log.With(args...).InfoContext(ctx, "relay has a destination", "destination", name)
	}
}
