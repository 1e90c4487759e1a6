package cmdline

import (
	"encoding/json"
	"os"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

func init() {
	zerolog.TimeFieldFormat = time.RFC3339Nano // the default precision is one second
	zerolog.ErrorFieldName = "err"
}

// NewLogger returns a logger that writes to stderr. Its level is --log-level, or def if that flag
// is not set.
func NewLogger(c *cli.Context, def zerolog.Level) (zerolog.Logger, error) {
	level := def
	if text := Global(c, "log-level"); text != "" {
		var err error
		if level, err = zerolog.ParseLevel(text); err != nil {
			return zerolog.Logger{}, Usagef(c, "--log-level: %q is not one of debug, info, warn, error", text)
		}
	}
	switch format := Global(c, "log-format"); format {
	case "", "console":
		w := zerolog.ConsoleWriter{
			Out: console.AboveStatusLine(os.Stderr), TimeFormat: "2006-01-02 15:04:05.000", NoColor: !term.IsTerminal(int(os.Stderr.Fd())), FormatPrepare: formatTook,
		}
		return zerolog.New(w).Level(level).With().Timestamp().Logger(), nil
	case "json":
		return zerolog.New(console.AboveStatusLine(os.Stderr)).Level(level).With().Timestamp().Logger(), nil
	default:
		return zerolog.Logger{}, Usagef(c, "--log-format: %q is not one of console, json", format)
	}
}

// formatTook appends a time unit to the "took" field of a console log line. JSON logs keep plain
// milliseconds.
func formatTook(line map[string]any) error {
	number, ok := line["took"].(json.Number)
	if !ok {
		return nil
	}
	ms, err := number.Float64()
	if err == nil {
		line["took"] = time.Duration(ms * float64(time.Millisecond)).Round(10 * time.Microsecond).String()
	}
	return err
}

// Notifier returns a function that prints shutdown notices for a long-running command. With
// --log-format json the notices become log lines, so that stderr stays valid JSON.
func Notifier(c *cli.Context, log zerolog.Logger) func(string) {
	if Global(c, "log-format") == "json" {
		return func(text string) { log.Info().Msg(text) }
	}
	return func(text string) { console.Notef("%s", text) }
}
