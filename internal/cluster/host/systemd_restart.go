package host

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/rs/zerolog"
)

const (
	// reloadTimeout bounds the wait for a reload, which the worker postpones while a task transfers files.
	reloadTimeout = 5 * time.Minute

	// retryTimeout is the time in which systemd may try again to start a process whose first start has failed.
	retryTimeout = 10 * time.Second

	progressInterval = 30 * time.Second
)

// Command returns the command line and the environment of a process that its unit has started.
func (u Units) Command(process string, log zerolog.Logger) (argv, env []string, err error) {
	wanted, err := u.wanted(process)
	if err != nil {
		return nil, nil, err
	}
	argv, env, err = u.Host.Command(u.Program, process, log)
	return argv, append(env, settingsVariable+"="+wanted.settings, dirVariable+"="+u.Host.Dir), err
}

// wanted returns the instance that a start of the unit would create.
func (u Units) wanted(process string) (instance, error) {
	return u.instanceOf(process, u.path(process))
}

// instanceOf returns the instance that the given unit file would create with the current settings.
func (u Units) instanceOf(process, unitFile string) (instance, error) {
	flags, defaults, err := u.Host.settings(process)
	if err != nil {
		return instance{}, err
	}
	digest := sha256.New()
	fmt.Fprintln(digest, defaults)
	dropIns, _ := filepath.Glob(u.path(process) + ".d/*.conf")
	for _, path := range append(dropIns, unitFile, u.Host.Path(environmentFile), "/etc/mw/mw.env") {
		text, _ := os.ReadFile(path) // All of these files are optional.
		for line := range strings.Lines(string(text)) {
			if affects(line, process) {
				fmt.Fprint(digest, line)
			}
		}
	}
	return instance{program: u.Program, args: append([]string{process}, flags...), settings: fmt.Sprintf("%x", digest.Sum(nil))}, nil
}

// running returns the instance of a unit's main process. If there is none, its settings are empty.
func (u Units) running(ctx context.Context, process string) (found instance) {
	dir := "/proc/" + unitProperty(ctx, process, "MainPID")
	read := func(name string) []string {
		text, _ := os.ReadFile(filepath.Join(dir, name))
		return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
	}
	for _, variable := range read("environ") {
		if value, ok := strings.CutPrefix(variable, settingsVariable+"="); ok {
			found.settings = value
		}
	}
	program, _ := os.Stat(filepath.Join(dir, "exe"))
	installed, _ := os.Stat(u.Program)
	argv := read("cmdline")
	found.program, found.args, found.isOutdated = argv[0], argv[1:], !os.SameFile(program, installed)
	return found
}

// keepStartedUnit copies the worker's unit if the worker has started with it. Call it before that unit is replaced.
func (u Units) keepStartedUnit(ctx context.Context) error {
	if u.Host.NoWorker {
		return nil
	}
	installed, err := u.wanted("worker")
	if err != nil || u.running(ctx, "worker").settings != installed.settings {
		return err
	}
	text, err := os.ReadFile(u.path("worker"))
	if err != nil {
		return err
	}
	return WriteFile(u.Host.Path(startedUnitFile), text, 0o600)
}

// plan returns the way to bring a process up to date. A release's changes to the worker's unit are no reason to stop
// the worker's tasks, so they wait for the next restart.
func (u Units) plan(process string, running, wanted instance) (c change, isUnitDeferred bool, err error) {
	c = changeFor(process, running, wanted)
	if c != restart || process != "worker" || running.program != wanted.program { // A reload executes the old path.
		return c, false, nil
	}
	withStartedUnit, err := u.instanceOf(process, u.Host.Path(startedUnitFile))
	c = changeFor(process, running, withStartedUnit)
	return c, c != restart, err
}

// update starts a process, or brings it up to date. Each call is a systemd transaction of its own: in a common one,
// the server would stay down until the worker has finished its tasks.
func (u Units) update(ctx context.Context, process string) error {
	if process == Agent { // Nothing waits for the agent, so it is always restarted.
		return u.restart(ctx, process)
	}
	wanted, err := u.wanted(process)
	if err != nil {
		return err
	}
	needed, isUnitDeferred, err := u.plan(process, u.running(ctx, process), wanted)
	if err != nil {
		return err
	}
	if isUnitDeferred {
		u.Progress(`the worker's new unit settings wait for its next restart; drain it, and run "systemctl restart mw-worker"`)
	}
	switch needed {
	case keep:
		return nil
	case reload:
		return u.reloadWorker(ctx, wanted)
	}
	if unitProperty(ctx, process, "MainPID") != "0" {
		u.Progress("restarting the " + process)
		if process == "worker" {
			defer u.reportDrain()()
		}
	}
	return u.restart(ctx, process)
}

// restart restarts or starts a process. It returns a [startFailure] if the process rejects its settings, or if systemd's
// further tries fail too. A process does not wait for other hosts before it counts as started.
func (u Units) restart(ctx context.Context, process string) error {
	began, earlierPID := time.Now(), unitProperty(ctx, process, "MainPID")
	err := systemctl(ctx, "restart", UnitName(process))
	if err == nil || unitProperty(ctx, process, "LoadState") != "loaded" {
		return err
	}
	hasStarted, err := awaitRetries(ctx, func(name string) string { return unitProperty(ctx, process, name) })
	if err != nil {
		return fmt.Errorf("the %s has not started yet: %w; see journalctl -u %s", process, err, UnitName(process))
	}
	if !hasStarted {
		return startFailure{process, firstError(readJournal(ctx, process, began), earlierPID)}
	}
	return nil
}

// awaitRetries reports whether systemd's further tries start a unit, whose properties the function returns. It waits
// for the outcome of the current attempt after [retryTimeout], because a slow start is not a failure.
func awaitRetries(ctx context.Context, property func(name string) string) (hasStarted bool, err error) {
	var lastPID string
	for deadline := time.Now().Add(retryTimeout); ; {
		pid := property("MainPID") // before the state, so that a process that starts in between counts as started
		if property("ActiveState") == "active" {
			return true, nil
		}
		if pid == "" {
			return false, cmp.Or(ctx.Err(), errors.New("systemd does not answer"))
		}
		if property("ExecMainStatus") == fmt.Sprint(exitUsage) {
			return false, nil
		}
		if time.Now().After(deadline) {
			lastPID = cmp.Or(lastPID, pid)
			if pid == "0" || pid != lastPID {
				return false, nil
			}
		}
		if err := async.Sleep(ctx, 200*time.Millisecond); err != nil {
			return false, err
		}
	}
}

func (u Units) reloadWorker(ctx context.Context, wanted instance) error {
	u.Progress("reloading the worker; its tasks keep running")
	if err := systemctl(ctx, "reload", UnitName("worker")); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	defer u.repeatProgress("the worker has not reloaded yet; see journalctl -u mw-worker")()
	for {
		if now := u.running(ctx, "worker"); !now.isOutdated && slices.Equal(now.args, wanted.args) {
			return nil
		}
		if err := async.Sleep(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf(`the worker has not reloaded: %w; "systemctl restart mw-worker" applies the settings`, err)
		}
	}
}

// reportDrain explains the wait for a stopping worker, until the result is called.
func (u Units) reportDrain() (stop func()) {
	return u.repeatProgress(`the worker is finishing its running tasks, up to its --drain-timeout; "mw ps" lists them`)
}

func (u Units) repeatProgress(message string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for pause := progressInterval / 10; async.Sleep(ctx, pause) == nil; pause = progressInterval {
			u.Progress(message)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
