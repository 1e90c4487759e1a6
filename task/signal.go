package task

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/notation"
)

// A Signal is sent to a command shortly before its time limit, so that the command can save a
// checkpoint. If Before is not shorter than the time limit, the signal is sent halfway through.
type Signal struct {
	Name   string   `json:"name"`            // the signal's name, such as "USR1"
	Before Duration `json:"before,omitzero"` // the time before the timeout or the expiry

	// To selects the receivers: "main" (the default) for the process that the worker started, "group"
	// for its process group, or "steps" for the programs that srun started.
	To string `json:"to,omitempty"`
}

// ParseSignal parses [TARGET:]SIGNAL[@TIME], such as USR1@90 or group:TERM@5m. The time is a duration
// or a number of seconds, and defaults to one minute.
func ParseSignal(text string) (s Signal, err error) {
	name, before, timed := strings.Cut(text, "@")
	if to, rest, targeted := strings.Cut(name, ":"); targeted {
		s.To, name = to, rest
	}
	if s.Name, err = records.ParseSignal(name); err != nil {
		return s, err
	}
	if s.Before = Duration(time.Minute); timed {
		if strings.Trim(before, "0123456789") == "" {
			before += "s"
		}
		d, err := notation.ParseDuration(before)
		if err != nil || d < 0 {
			return s, fmt.Errorf("%.40q: want seconds or a duration after @, as in USR1@90 or USR1@5m", text)
		}
		s.Before = Duration(d)
	}
	return s, records.CheckSignalTarget(s.To)
}

// String is the inverse of [ParseSignal].
func (s Signal) String() string {
	return strings.TrimPrefix(fmt.Sprintf("%s:%s@%s", s.To, s.Name, time.Duration(s.Before)), ":")
}

func (s *Spec) validateSignal() error {
	if s.Signal == nil {
		return nil
	}
	_, err := records.ParseSignal(s.Signal.Name)
	if s.Signal.Before < 0 {
		err = errors.New("the time before the limit is negative")
	}
	if err = cmp.Or(err, records.CheckSignalTarget(s.Signal.To)); err != nil {
		return fmt.Errorf("task: spec: signal: %w", err)
	}
	return nil
}
