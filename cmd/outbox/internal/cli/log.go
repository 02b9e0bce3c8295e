package cli

import (
	"flag"
	"io"
	"log/slog"
)

// LogFlags holds the flags that configure the log.
type LogFlags struct {
	format, level string
}

// Flags defines --log-format and --log-level.
func (f *LogFlags) Flags(fs *flag.FlagSet) {
	fs.StringVar(&f.format, "log-format", "text", "the log's `format`: text or json")
	fs.StringVar(&f.level, "log-level", "info", "the lowest `level` to log: debug, info, warn or error")
}

// Logger returns a logger that writes to w.
func (f *LogFlags) Logger(w io.Writer) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(f.level)); err != nil {
		return nil, Usagef("log-level %s is unknown: use debug, info, warn or error", Shown(f.level))
	}
	options := &slog.HandlerOptions{Level: level}
	switch f.format {
	case "text":
		return slog.New(slog.NewTextHandler(w, options)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(jsonWriter{w}, options)), nil
	}
	return nil, Usagef("log-format %s is unknown: use text or json", Shown(f.format))
}
