package taskfile

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// A Format defines the fields that a task can have in addition to "run".
type Format struct {
	Fields []Field

	// TopLevel names the Fields that a file can also set for the whole workflow.
	TopLevel []string

	// Nearest returns the entry of names that word is probably a misspelling of, or "" if there is
	// none. Nearest may be nil.
	Nearest func(word string, names []string) string
}

// A Field describes one allowed field of a task.
type Field struct {
	Name  string
	Kind  Kind
	About string // description for the JSON Schema

	// The Unless and With fields restrict which tasks inherit this field from the file's "defaults"
	// section. A task does not inherit it if the task sets any field listed in Unless. If With
	// names a field, only tasks that have the named field inherit it.
	Unless []string
	With   string

	// Calls is true if this field's value is the name of a handler. If a task sets such a field,
	// its "run" field holds the handler's optional payload, which may be any YAML value.
	Calls bool

	// Items is true if the entries of a [List] can also be maps and lists; see [Value].IsJSON.
	Items bool

	// KeepsEmpty is true if an empty [List] is a value of its own, whose Texts are empty but not nil.
	KeepsEmpty bool
}

// Kind is the type of a field's value.
type Kind int

// The field types.
const (
	Text     Kind = iota // a string, or a number in its original spelling
	Number               // an integer
	Switch               // true or false
	Duration             // 30s, 3d, or a number of seconds
	List                 // a string or a list of strings
	Pairs                // a map or a list of NAME=VALUE, merged with the defaults
	Tasks                // tasks in this file, or tasks submitted earlier; see [Earlier]
)

// A File is a parsed workflow file.
type File struct {
	Key   string // the workflow's idempotency key, or ""
	Tasks []Task // in file order

	Params []string // the parameters, as NAME=DEFAULT, or as NAME if there is no default
	Values []Value  // the fields that [Format].TopLevel names

	StatesVersion bool    // the file has "version: 2"
	HookDefaults  []Value // the defaults that also apply to hooks

	Schedule       []Value  // the fields of the top-level field "schedule"; only their names have been checked
	AfterSchedules []string // the names of the schedules in the top-level field "after"
	WaitTimeout    Value    // the top-level field "wait-timeout", which has no Texts if it is absent
}

// A Task is one task in a workflow file. At most one of Shell, Argv and Payload is set. Shell and
// Argv are empty if the task names a handler; see [Field].Calls.
type Task struct {
	Name    string
	Shell   string          // a shell command line
	Argv    []string        // a program and its arguments
	Payload json.RawMessage // the handler's input

	ItemFormat string // the format in the field "each-from", if any

	// DropsInheritance is true if the task lacks the default "inherit-files", because no file can arrive.
	DropsInheritance bool

	Values []Value // field values, including defaults, in the order of [Format].Fields
	After  []Link  // dependencies within this file
	At     Place
}

// A Value is the value of one field of a task.
type Value struct {
	Field string
	Texts []string // one entry per list item; a [Pairs] entry is NAME=VALUE or just NAME
	At    Place

	IsJSON bool // a list of items has a map or a list, so each of the Texts is JSON
}

// A Link is a dependency on another task in the same file.
type Link struct {
	Field string
	Task  int // index into [File].Tasks
	At    Place
}

// A Place is a one-based position in a file. A Line or Column of 0 means that it is unknown.
type Place struct{ Line, Column int }

// An Error describes a problem in a workflow file and its position.
type Error struct {
	Place
	Text string
}

func (e *Error) Error() string {
	switch {
	case e.Line == 0:
		return e.Text
	case e.Column == 0:
		return fmt.Sprintf("%d: %s", e.Line, e.Text)
	}
	return fmt.Sprintf("%d:%d: %s", e.Line, e.Column, e.Text)
}

func (p Place) errorf(format string, args ...any) error {
	return &Error{p, fmt.Sprintf(format, args...)}
}

// Value returns the task's value for a field, and reports whether the field is set.
func (t Task) Value(field string) (Value, bool) {
	i := slices.IndexFunc(t.Values, func(v Value) bool { return v.Field == field })
	if i < 0 {
		return Value{}, false
	}
	return t.Values[i], true
}

func (f Format) field(name string) (Field, bool) {
	i := slices.IndexFunc(f.Fields, func(f Field) bool { return f.Name == name })
	if i < 0 {
		return Field{}, false
	}
	return f.Fields[i], true
}

func (f Format) names() []string {
	names := []string{runField, descriptionField}
	for _, field := range f.Fields {
		names = append(names, field.Name)
	}
	return names
}

// foreignFieldNames maps field names from other workflow tools to mw's names, for suggestions.
var foreignFieldNames = map[string]string{
	"needs": "after", "depends_on": "after", "depends-on": "after", "dependency": "after", "dependencies": "after", "deps": "after", "requires": "after",
	"command": runField, "cmd": runField, "cmds": runField, "steps": runField, "args": runField, "exec": runField,
	"cwd": "dir", "workdir": "dir", "working-directory": "dir", "working_dir": "dir", "chdir": "dir",
	"environment": "env", "variables": "env", "vars": "env", "memory": "mem", "runs-on": "on", "labels": "on", "tags": "on",
	"timeout-minutes": "timeout", "time_limit": "timeout", "time": "timeout", "matrix": "array", "strategy": "array", "retry": "retries",
	"when": "if", "preconditions": "if", "continue-on-error": "allow-failure", "continueOn": "allow-failure", "always": "finally",
	"source": runField, "secrets": "secret", "parallelism": "jobs", "after-timeout": waitTimeoutField,
}

// suggestion returns a "did you mean" suffix for an error about an unknown word, or "" if none of
// the names is similar.
func (f Format) suggestion(word string, names []string) string {
	near := foreignFieldNames[word]
	if i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, word) }); i >= 0 {
		near = names[i]
	}
	if !slices.Contains(names, near) {
		if near = ""; f.Nearest != nil {
			near = f.Nearest(word, names)
		}
	}
	if near == "" {
		return ""
	}
	return fmt.Sprintf(": did you mean %s?", near)
}
