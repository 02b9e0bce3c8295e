package startup

import (
	"log/slog"
)

// WarnWithout logs that the engine lacks an interface of package dialect, which guards against the risk.
func WarnWithout(log *slog.Logger, name, risk string) {
	log.Warn("the engine lacks a guard against lost messages: implement the interface, or give the store's wrapper an Unwrap method",
		"interface", "dialect."+name, "risk", risk)
}
