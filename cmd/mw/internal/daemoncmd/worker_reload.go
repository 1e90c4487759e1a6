package daemoncmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/mwqueue/mw/worker"
)

const (
	// reloadCheck is the argument with which a worker asks a new program whether it can take over. Versions that
	// cannot adopt commands reject all arguments. The number changes if the saved state becomes incompatible.
	reloadCheck  = "check-reload-1"
	reloadAnswer = "ready to reload"

	reloadCheckTimeout = time.Minute
)

// reloadProgram returns the path that a reload executes. It stores the path in os.Args, which the next program inherits.
func reloadProgram(isReloaded bool) (string, error) {
	if isReloaded && filepath.IsAbs(os.Args[0]) { // The path's links may have been switched again.
		return os.Args[0], nil
	}
	path, err := cmdline.InstalledPath()
	if err == nil {
		os.Args[0] = path
	}
	return path, err
}

// serveReloads reloads the worker at each signal, until ctx is done.
func serveReloads(ctx context.Context, signals <-chan os.Signal, w *worker.Worker, cfg worker.Config) {
	for interrupt.Wait(ctx, signals) != nil {
		args, err := host.ReloadArguments(os.Args[1:])
		if err == nil {
			err = checkProgram(ctx, cfg.ReloadProgram, args)
		}
		if err != nil {
			cfg.Log.Error().Err(err).Msg("cannot reload; the worker continues with its old program")
		} else {
			w.Reload(args)
		}
	}
}

// checkProgram verifies that the program starts with this worker's settings. A failure after the reload would
// kill the running commands.
func checkProgram(ctx context.Context, program string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, reloadCheckTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, append(slices.Clone(args), reloadCheck)...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	switch out = bytes.TrimSpace(out); {
	case bytes.Contains(out, []byte(reloadAnswer)):
		return nil
	case err == nil || bytes.Contains(out, []byte(reloadCheck)):
		return fmt.Errorf("%s is a version that cannot adopt this worker's commands: restart the worker instead", program)
	}
	return fmt.Errorf("%s does not start: %w: %.500s", program, err, out)
}

// answerReloadCheck validates the settings, up to the lock that the running worker holds.
func answerReloadCheck(c *cli.Context) error {
	cfg, err := WorkerConfig(c)
	if err != nil {
		return err
	}
	if w, err := worker.New(cfg); err == nil { // The running worker has a numbered name.
		_ = w.Close()
	} else if !errors.Is(err, worker.ErrInUse) {
		return err
	}
	_, err = fmt.Fprintln(c.App.Writer, reloadAnswer)
	return err
}
