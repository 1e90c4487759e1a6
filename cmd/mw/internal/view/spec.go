package view

import (
	"maps"
	"slices"

	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// The values that "mw submit --env" gives are often secrets. What people and programs see
// of a task has only the names, unless they ask for the values.

// EnvFlag asks for the values.
func EnvFlag(usage string) cli.Flag { return &cli.BoolFlag{Name: "env", Usage: usage} }

// SpecJSON is a spec as JSON shows it.
type SpecJSON struct {
	task.Spec
	Env map[string]*string `json:"env,omitempty"` // in place of the spec's; null: not shown

	Stdin      *struct{} `json:"stdin,omitempty"` // in place of the spec's, which may be long
	StdinBytes int       `json:"stdin_bytes,omitempty"`

	OnSuccess *SpecJSON `json:"on_success,omitempty"` // in place of the spec's, for the same reasons
	OnFailure *SpecJSON `json:"on_failure,omitempty"`
}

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

// EnvLines has the variables of a task, in the order of their names.
func EnvLines(s task.Spec, values bool) []string {
	lines := slices.Sorted(maps.Keys(s.Env))
	for i, name := range lines {
		if values {
			lines[i] = name + "=" + s.Env[name]
		}
	}
	return lines
}

// hookJSON is a hook as JSON shows it, nil if there is none.
func hookJSON(hook *task.Spec, values bool) *SpecJSON {
	if hook == nil {
		return nil
	}
	return new(NewSpecJSON(*hook, values))
}
