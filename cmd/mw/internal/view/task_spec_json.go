package view

import (
	"maps"
	"slices"

	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// Environment variables set with "mw submit --env" often hold secrets. Text and JSON output
// therefore show only their names, unless the user asks for the values.

// EnvFlag returns the --env flag, which reveals the values of environment variables.
func EnvFlag(usage string) cli.Flag { return &cli.BoolFlag{Name: "env", Usage: usage} }

// SpecJSON is the JSON output for a spec. Its own fields replace those fields of the embedded spec
// that are sensitive or large.
type SpecJSON struct {
	task.Spec
	Env map[string]*string `json:"env,omitempty"` // nil means that the value is redacted

	Stdin      *struct{} `json:"stdin,omitempty"` // always nil, to omit the spec's stdin
	Seal       *struct{} `json:"seal,omitempty"`  // always nil, to omit the spec's seal
	StdinBytes int       `json:"stdin_bytes,omitempty"`

	OnSuccess *SpecJSON `json:"on_success,omitempty"` // hooks, redacted in the same way
	OnFailure *SpecJSON `json:"on_failure,omitempty"`
}

// NewSpecJSON returns the JSON output for s. It redacts the values of environment variables unless
// the "values" parameter is true.
func NewSpecJSON(s task.Spec, values bool) SpecJSON {
	j := SpecJSON{Spec: s, Env: make(map[string]*string, len(s.Env)), StdinBytes: len(s.Stdin)}
	j.OnSuccess, j.OnFailure = hookJSON(s.OnSuccess, values), hookJSON(s.OnFailure, values)
	for name, value := range s.Env {
		j.Env[name] = nil
		if values {
			j.Env[name] = &value
		}
	}
	return j
}

// EnvLines returns a task's environment variables, sorted by name. Each line is NAME=VALUE if the
// "values" parameter is true, and only NAME otherwise.
func EnvLines(s task.Spec, values bool) []string {
	lines := slices.Sorted(maps.Keys(s.Env))
	for i, name := range lines {
		if values {
			lines[i] = name + "=" + s.Env[name]
		}
	}
	return lines
}

// hookJSON returns the JSON output for a hook, or nil if hook is nil.
func hookJSON(hook *task.Spec, values bool) *SpecJSON {
	if hook == nil {
		return nil
	}
	return new(NewSpecJSON(*hook, values))
}
