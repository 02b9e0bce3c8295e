package broker

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/internal/secret"
	"github.com/outbox-suite/outbox/telemetry"
)

// Telemetry describes the broker of a URL that [Open] has accepted.
func Telemetry(publish string) telemetry.Config {
	publish = secret.Trim(publish)
	cfg := telemetry.Config{System: System(publish)}
	if u, err := url.Parse(publish); err == nil && cfg.System != "file" && !IsDatabase(publish) && !strings.Contains(u.Host, ",") {
		cfg.ServerAddress = u.Hostname()
		cfg.ServerPort, _ = strconv.Atoi(u.Port())
	}
	options, fixed := OptionsOf(publish), fixedDestination[cfg.System]
	cfg.Destination = func(topic string) string {
		name := cmp.Or(options.Get(fixed), options.Get("prefix")+topic)
		if exchange := options.Get("exchange"); exchange != "" {
			return exchange + ":" + name // per the semantic conventions for RabbitMQ
		}
		return name
	}
	return cfg
}
