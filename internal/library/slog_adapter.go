package library

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"github.com/rs/zerolog"
)

// toSlog returns a zerolog logger that forwards its events to l. Whether l has debug logging
// enabled is checked once, in this call. If it does not, the two debug events per task are never
// encoded.
func toSlog(l *slog.Logger) zerolog.Logger {
	minLevel := zerolog.InfoLevel
	if l.Enabled(context.Background(), slog.LevelDebug) {
		minLevel = zerolog.DebugLevel
	}
	return zerolog.New(slogWriter{l.Handler()}).Level(minLevel)
}

// A slogWriter decodes zerolog's JSON events and passes them to a [slog.Handler].
type slogWriter struct{ handler slog.Handler }

func (w slogWriter) Write(event []byte) (int, error) { return w.WriteLevel(zerolog.InfoLevel, event) }

func (w slogWriter) WriteLevel(level zerolog.Level, event []byte) (int, error) {
	ctx, to := context.Background(), slogLevel(level)
	if !w.handler.Enabled(ctx, to) {
		return len(event), nil
	}
	message, attrs, err := parseEvent(event)
	if err != nil {
		return 0, err
	}
	r := slog.NewRecord(time.Now(), to, message, 0)
	r.AddAttrs(attrs...)
	return len(event), w.handler.Handle(ctx, r)
}

func slogLevel(level zerolog.Level) slog.Level {
	switch {
	case level <= zerolog.DebugLevel:
		return slog.LevelDebug
	case level == zerolog.WarnLevel:
		return slog.LevelWarn
	case level >= zerolog.ErrorLevel && level < zerolog.NoLevel:
		return slog.LevelError
	}
	return slog.LevelInfo
}

// parseEvent decodes a zerolog event, which is a JSON object, and keeps the order of its fields.
func parseEvent(event []byte) (message string, attrs []slog.Attr, err error) {
	d := json.NewDecoder(bytes.NewReader(event))
	if _, err := d.Token(); err != nil { // the opening brace
		return "", nil, err
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return "", nil, err
		}
		var value any
		if err := d.Decode(&value); err != nil {
			return "", nil, err
		}
		ms, isNumber := value.(float64)
		switch name, _ := key.(string); {
		case name == zerolog.MessageFieldName:
			message, _ = value.(string)
		case name == zerolog.LevelFieldName:
		case name == "took" && isNumber:
			attrs = append(attrs, slog.Duration(name, time.Duration(ms*float64(time.Millisecond))))
		case isNumber && ms == float64(int64(ms)):
			attrs = append(attrs, slog.Int64(name, int64(ms)))
		default:
			attrs = append(attrs, slog.Any(name, value))
		}
	}
	return message, attrs, nil
}
