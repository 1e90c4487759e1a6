package host

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// A startFailure means that a process has exited before it has accepted its settings.
type startFailure struct {
	process string
	reason  string // the process's error message, if the journal has it
}

func (f startFailure) Error() string {
	if f.reason == "" {
		return fmt.Sprintf("the %s cannot start; see journalctl -u %s", f.process, UnitName(f.process))
	}
	return fmt.Sprintf("the %s cannot start: %s", f.process, f.reason)
}

// readJournal returns the journal entries of a process's unit since the given time, as lines of JSON.
func readJournal(ctx context.Context, process string, since time.Time) string {
	_ = exec.CommandContext(ctx, "journalctl", "--sync").Run() // Without it, the last entries may be missing.
	start := fmt.Sprintf("--since=@%d", since.Unix())
	output, _ := exec.CommandContext(ctx, "journalctl", "--output=json", start, "--unit="+UnitName(process)).Output()
	return string(output)
}

// firstError returns the last message of the first process that followed the one with the earlier PID. Later processes
// may still be starting, so their last message need not be an error.
func firstError(journal, earlierPID string) (message string) {
	var failedPID string
	for line := range strings.Lines(journal) {
		var entry struct {
			PID     string `json:"_PID"`
			Message string `json:"MESSAGE"`
		}
		_ = json.Unmarshal([]byte(line), &entry) // A binary message stays empty.
		text, isOwn := strings.CutPrefix(entry.Message, "mw: ")
		if !isOwn || entry.PID == earlierPID || strings.HasPrefix(text, "hint: ") {
			continue
		}
		failedPID = cmp.Or(failedPID, entry.PID)
		if entry.PID == failedPID {
			message = text
		}
	}
	return message
}

// A checkpoint holds what a failed [Units.Install] returns to.
type checkpoint struct {
	environment []byte   // the content of the environment file
	installed   []string // the processes that have a unit
}

func (u Units) checkpoint() (c checkpoint, err error) {
	c.installed = slices.DeleteFunc(u.processes(), func(process string) bool { return !u.isGenerated(process) })
	if c.environment, err = os.ReadFile(u.Host.Path(environmentFile)); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return c, err
}

// apply brings the processes up to date. If one of them cannot start, apply returns to the checkpoint.
func (u Units) apply(ctx context.Context, earlier checkpoint) error {
	for _, process := range u.processes() {
		err := u.update(ctx, process)
		if failure, ok := errors.AsType[startFailure](err); ok {
			return u.rollBack(context.WithoutCancel(ctx), earlier, failure)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rollBack undoes the changes that may have caused a failure, and returns an error that describes the outcome.
func (u Units) rollBack(ctx context.Context, earlier checkpoint, failure startFailure) error {
	path := u.Host.Path(environmentFile)
	environment, err := os.ReadFile(path)
	if err != nil {
		return errors.Join(failure, err)
	}
	changes := changedVariables(earlier.environment, environment)
	hasWorked := slices.Contains(earlier.installed, failure.process)
	if failure.process == "worker" && hasWorked && !slices.Equal(u.Host.WorkerFlags, u.Host.earlierWorkerFlags) {
		u.Host.WorkerFlags, changes = u.Host.earlierWorkerFlags, append(changes, "the worker's flags")
	}
	if len(changes) == 0 {
		return fmt.Errorf("%w; its variables are in %s and /etc/mw/mw.env; repeat the command after you have fixed the cause", failure, path)
	}
	u.Progress("returning to the earlier settings")
	err = errors.Join(WriteFile(path, earlier.environment, 0o600), u.Host.Save())
	failed := slices.Index(u.processes(), failure.process)
	for i, process := range u.processes() {
		// A new process that has started keeps running, because the ensemble may need its server's vote.
		switch isNew := !slices.Contains(earlier.installed, process); {
		case isNew && i >= failed: // It must not start without the operator's variables.
			err = errors.Join(err, u.remove(ctx, process))
		case !isNew && i <= failed:
			err = errors.Join(err, u.update(ctx, process))
		}
	}
	if err != nil {
		return fmt.Errorf("%w; after the change of %s was undone: %w", failure, strings.Join(changes, ", "), err)
	}
	return fmt.Errorf("%w; the change of %s was undone", failure, strings.Join(changes, ", "))
}

// changedVariables returns the names of the variables that an environment file has added or changed.
func changedVariables(before, after []byte) (names []string) {
	kept := strings.Split(string(before), "\n")
	for line := range strings.SplitSeq(string(after), "\n") {
		if name, _, ok := strings.Cut(line, "="); ok && !slices.Contains(kept, line) {
			names = append(names, name)
		}
	}
	return names
}
