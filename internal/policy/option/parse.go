package option

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// Input holds the options that a front end has decoded.
type Input struct {
	Command task.Spec      // the command or handler call to which [Parse] adds the options
	Values  map[string]any // by option name; see [Type]
	Quote   bool           // errors name an option as "retries" instead of --retries

	// Unmet decides about an option that is given without any of the options that it requires.
	Unmet func(name string) Verdict
}

// A Verdict is the result of [Input].Unmet.
type Verdict int

// The verdicts.
const (
	Refuse Verdict = iota
	Drop           // The value is only a default.
	Keep           // The value is stored.
)

type parser struct {
	Input
	spec   task.Spec
	option *Option // the option that is being parsed
}

// Parse returns the command with its options, except for the [Custom] options. The caller validates the spec.
func Parse(in Input) (task.Spec, error) {
	if len(in.Values) == 0 {
		return in.Command, nil
	}
	p := &parser{Input: in, spec: in.Command}
	if err := p.checkConflicts(); err != nil {
		return task.Spec{}, err
	}
	for i := range Table {
		p.option = &Table[i]
		if value, given := in.Values[p.option.Name]; given && !p.option.Is(Custom) {
			if err := p.apply(value); err != nil {
				return task.Spec{}, err
			}
		}
	}
	return p.spec, nil
}

func (p *parser) checkConflicts() error {
	switch {
	case p.has("key") && p.has("unique"):
		return p.errorf("give --key or --unique, not both; --key still applies after the task has finished, and --unique does not")
	case p.has("key-for") && p.has("unique") && p.Unmet("key-for") != Drop:
		return p.errorf("--key-for cannot be used with --unique, whose key is released when the task finishes")
	case p.isOn("at") && p.isOn("in"):
		return p.errorf("give --at or --in, not both")
	case p.has("debounce") && (p.isOn("at") || p.isOn("in")):
		return p.errorf("--debounce sets the start time, so it cannot be combined with --at or --in")
	case p.isOn("at-most-once") && p.isOn("retries"):
		return p.errorf("--at-most-once cannot be combined with --retries")
	}
	return nil
}

// apply parses the value of the current option.
func (p *parser) apply(value any) error {
	o := p.option
	if o.Is(WorkflowOnly) && p.spec.Version < 2 {
		return p.errorf("--%s is only for workflows", o.Name)
	}
	if p.spec.Version >= 2 && slices.Contains(o.Requires, "retries") && p.turnsRetriesOff() {
		return nil // A step cannot remove a backoff that it has from the defaults.
	}
	if len(o.Requires) > 0 && value != "" && !slices.ContainsFunc(o.Requires, p.isOn) {
		switch p.Unmet(o.Name) {
		case Refuse:
			return p.errorf("--%s requires --"+strings.Join(o.Requires, " or --"), o.Name)
		case Drop:
			return nil
		}
	}
	if d, ok := value.(time.Duration); ok && d < 0 {
		return p.errorf("--%s is %s, must not be negative", o.Name, d)
	}
	if o.parse != nil {
		return o.parse(p, value)
	}
	p.store(value)
	return nil
}

// turnsRetriesOff reports whether the options explicitly ask for no retries.
func (p *parser) turnsRetriesOff() bool {
	return p.has("retries") && !p.isOn("retries") || p.isOn("at-most-once")
}

// store sets the current option's field.
func (p *parser) store(value any) {
	field := p.option.Field.In(&p.spec)
	field.Set(reflect.ValueOf(value).Convert(field.Type()))
}

// has reports whether an option is given.
func (in Input) has(name string) bool { return in.Values[name] != nil }

// valueOf returns the value of an option, or the zero value if the option is not given.
func valueOf[T any](in Input, name string) T {
	value, _ := in.Values[name].(T)
	return value
}

// isOn reports whether an option is given with a value other than zero.
func (p *parser) isOn(name string) bool {
	return p.has(name) && !reflect.ValueOf(p.Values[name]).IsZero()
}

var flagName = lazyregexp.New(`--([a-z-]+|%s)`)

// errorf is like [fmt.Errorf], and spells the flags in the format as the front end does.
func (in Input) errorf(format string, args ...any) error {
	if in.Quote {
		format = flagName().ReplaceAllString(format, `"$1"`)
	}
	return fmt.Errorf(format, args...)
}

// named prefixes an error with the name of the current option. It returns nil for nil.
func (p *parser) named(err error) error {
	if err == nil {
		return nil
	}
	return p.errorf("--%s: %v", p.option.Name, err)
}
