package broker

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/telemetry"
)

// Telemetry describes the broker of a URL that [Open] has accepted.
func Telemetry(publish string) telemetry.Config {
	publish = secret.Trim(publish)
	cfg := telemetry.Config{System: System(publish)}
	var path string
	if u, err := url.Parse(publish); err == nil {
		path = u.Path
		if cfg.System != "file" && !IsDatabase(publish) && !strings.Contains(u.Host, ",") {
			cfg.ServerAddress = u.Hostname()
			cfg.ServerPort, _ = strconv.Atoi(u.Port())
		}
	}
	cfg.Destination = func(topic string) string { return topic }
	if name := kindOf(publish).destination; name != nil {
		options := OptionsOf(publish) // url.Parse refuses some lists of servers
		cfg.Destination = func(topic string) string { return name(path, options, topic) }
	}
	return cfg
}
