package records

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file defines the names and targets of the signals that workers send to running
// commands, and the requests by which clients ask for a signal or a requeue.

// SignalCapability is the capability of workers to send signals and to answer a [SignalRequest].
const SignalCapability = "signals"

// names lists Linux's standard signals, in the order of their numbers.
var names = strings.Fields(`HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT
	CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS`)

// ParseSignal converts a signal such as SIGUSR1, usr1 or 10 to its name without a prefix. Records hold names,
// because the numbers differ between systems. A number has the meaning that it has on Linux.
func ParseSignal(text string) (name string, err error) {
	if n, err := strconv.Atoi(text); err == nil && 1 <= n && n <= len(names) {
		return names[n-1], nil
	}
	if name = strings.TrimPrefix(strings.ToUpper(text), "SIG"); slices.Contains(names, name) {
		return name, nil
	}
	return "", fmt.Errorf("unknown signal %.40q: want a name such as USR1 or SIGTERM, or a number from 1 to %d", text, len(names))
}

// The targets of a signal. The empty target means Main.
const (
	SignalMain  = "main"  // the process that the worker started, or the programs of a command line
	SignalGroup = "group" // that process's group, which includes most of its descendants
	SignalSteps = "steps" // the srun processes among its descendants, which forward the signal to their ranks
)

// CheckSignalTarget returns an error if the target is invalid.
func CheckSignalTarget(to string) error {
	if !slices.Contains([]string{"", SignalMain, SignalGroup, SignalSteps}, to) {
		return fmt.Errorf("unknown signal target %.40q: want %s, %s or %s", to, SignalMain, SignalGroup, SignalSteps)
	}
	return nil
}

// An Action is what a worker does to a running command: it either sends a signal or requeues the task.
type Action struct {
	Signal string `json:"signal,omitempty" doc:"A signal's name, such as USR1."`
	To     string `json:"to,omitempty" doc:"The processes that receive the signal: main (default), group or steps."`

	Requeue bool `json:"requeue,omitempty" doc:"Instead of sending a signal, stop the command and run it again under the same ID."`
}

// Check returns an error if the action is invalid.
func (a Action) Check() error {
	if a.Requeue {
		if a.Signal+a.To != "" {
			return errors.New("a requeue cannot have a signal or a target")
		}
		return nil
	}
	if _, err := ParseSignal(a.Signal); err != nil {
		return err
	}
	return CheckSignalTarget(a.To)
}

// ErrNotRunning reports that an action reached no process.
var ErrNotRunning = errors.New("no matching process is running")

// ErrSignalRefused reports that a worker cannot or may not apply an action.
var ErrSignalRefused = errors.New("the request was refused")
