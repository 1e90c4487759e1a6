package connect

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// maxRound is the longest time between two diagnoses of a failed connection.
const maxRound = time.Minute

// AwaitServer is like [WithTimeout] for a long-running command, whose server may start later. Without
// --connect-timeout, it calls the connect function until a server responds, or until an error shows that the settings
// are wrong. It starts no round after the given patience, unless that is 0.
//
// The connect function receives a logger that reports each problem only once.
func AwaitServer(c *cli.Context, patience time.Duration, log zerolog.Logger, connect func(context.Context, zerolog.Logger) error) error {
	log = withoutRepeatedWarnings(log)
	isLimited, began := cmdline.Global(c, "connect-timeout") != "", time.Now()
	for round := DefaultConnectTimeout(c); ; round = min(2*round, maxRound) { // A slow server needs a longer round.
		err := withDefaultTimeout(c, round, func(ctx context.Context) error { return connect(ctx, log) })
		isOverdue := patience > 0 && time.Since(began) >= patience
		if isLimited || isOverdue || c.Context.Err() != nil || !mayStartLater(err) {
			return err
		}
	}
}

// mayStartLater reports whether err means only that no server is running or ready.
func mayStartLater(err error) bool {
	_, lacksTLS := errors.AsType[missingTLSError](err)
	isRejected := lacksTLS || socket.IsRefusal(err) || cmdline.TLSHint(err) != ""
	return errors.Is(err, coordinator.ErrNoServer) && !isRejected
}

func withoutRepeatedWarnings(log zerolog.Logger) zerolog.Logger {
	var logged sync.Map
	return log.Hook(zerolog.HookFunc(func(e *zerolog.Event, level zerolog.Level, message string) {
		if level != zerolog.WarnLevel {
			return
		}
		if _, isRepeat := logged.LoadOrStore(message, true); isRepeat {
			e.Discard()
		}
	}))
}
