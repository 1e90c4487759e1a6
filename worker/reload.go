package worker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/handover"
)

// A reload executes the worker's program again in the same process. It waits for a moment at which every attempt
// only waits for its command, saves those attempts (reload_state.go), and the new program adopts them (adoption.go).

const (
	// reloadPause is how long a pending reload keeps the worker from starting tasks. A transfer that takes longer,
	// such as an upload during an outage of the blob store, must not idle the other slots.
	reloadPause = 30 * time.Second

	reloadPollInterval = 20 * time.Millisecond
)

// errUnsettled means that some attempt is starting or finishing, so the reload must be tried again.
var errUnsettled = errors.New("worker: an attempt is starting or finishing")

// Reload asks the worker to execute [Config].ReloadProgram in place of this process's program, with the given
// arguments. The new program must call [New] and [Worker.Run], which adopt the running commands. Reload does not
// block. If the program cannot be executed, the worker logs the error and continues.
//
// The arguments must not change the worker's name, directory, accounts or devices, which the running commands depend on.
func (w *Worker) Reload(args []string) {
	w.reloadArgs.Store(&args)
	async.Wake(w.reloads)
}

// tryReload performs a pending reload if possible, and reports whether it is still pending. It runs on the event loop.
func (i *instance) tryReload(live context.Context, now time.Time) (pending bool) {
	w := i.w
	if i.slots.paused = false; w.reloadSince.IsZero() {
		return false
	}
	err := errors.New("the worker is shutting down")
	if !i.slots.draining && !w.shuttingDown.Load() {
		err = i.reload(live)
	}
	if err != errUnsettled {
		i.log.Error().Err(err).Msg("cannot reload; the worker continues with its old program")
		w.reloadSince = time.Time{}
		return false
	}
	if i.slots.paused = now.Sub(w.reloadSince) < reloadPause; i.slots.paused {
		w.turns.GiveBack(i.name)
	}
	return true
}

// isSettled reports whether the instance has nothing to write, and all its attempts have running commands.
func (i *instance) isSettled() bool {
	return len(i.w.unreported)+i.batchesInFlight+i.inherited+len(i.claims.ordinals) == 0 && !i.hasOpenSignals &&
		len(i.w.commands.all()) == len(i.runs) && i.w.turns.IsSettled()
}

// reload returns only if it fails.
func (i *instance) reload(live context.Context) error {
	w := i.w
	if len(w.cfg.Guard) == 0 {
		return errNoGuard
	}
	// Commands without a tolerance run on the current lease until the new program has registered.
	if !i.isSettled() || time.Until(i.s.Lease()) < i.s.Timeout()*2/5 {
		return errUnsettled
	}
	flushing, cancel := context.WithTimeout(live, time.Second)
	defer cancel()
	w.blobs.flushSilentElements(flushing)

	var h handover.Handover
	defer h.Abort()
	state, err := i.save(&h)
	if err != nil {
		return err
	}
	w.failures.Flush()
	w.dir.removeSpare()
	w.dir.removeSpareAfterDirs(func(*spareAfterDir) bool { return true })
	i.log.Info().Int("tasks", len(state.Attempts)).Msg("reloading")
	return h.Exec(cmp.Or(w.cfg.ReloadProgram, w.cfg.Guard[0]), *w.reloadArgs.Load(), state)
}
