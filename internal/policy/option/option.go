// Package option defines each task option once, in [Table], and parses options into a spec.
//
// The flags and the fields of workflow files are built from the table at run time. Python's options, the web UI's
// copy list, the reference page, and the field lists on hot paths are generated; see generate_test.go.
package option

import "github.com/mwqueue/mw/task"

// An Option is a setting of a task. It has the same name as a flag, in a workflow file and in the HTTP API.
type Option struct {
	Name    string
	Short   string // the flag's one-letter alias
	Python  string // the keyword in Python, if it is not Name with underscores
	Type    Type
	Group   string // the heading in the help
	Help    string // a word in backquotes names the value
	Default string // describes the default
	Example string // a valid value, for the reference and the tests
	Use     Use

	Field Field      // the field that holds the value; zero if the option has no field of its own
	After task.After // the condition of an option of the type [Tasks]

	// Capability is what masters and workers must support if Field is set. Remote workers announce it too,
	// unless the option is only for commands.
	Capability string

	// Requires lists options of which one must be set for this option to have an effect.
	Requires []string

	// Unless lists the conflicting options that override a default for this option, which can come from
	// a workflow file or a script.
	Unless []string

	// parse validates a value and stores it. If parse is nil, the value is stored in Field unchanged.
	parse func(p *parser, value any) error
}

// A Type is the syntax of an option's value.
type Type string

// The types, with the Go type that each has in [Input].
const (
	Text     Type = "text"     // string
	Size     Type = "size"     // string
	Ranges   Type = "ranges"   // string, separated by commas
	Number   Type = "number"   // int; a resource can also be a string
	Switch   Type = "switch"   // bool
	Duration Type = "duration" // time.Duration
	Time     Type = "time"     // time.Time
	Pairs    Type = "pairs"    // map[string]string
	List     Type = "list"     // []string, or []json.RawMessage for the values of an array
	Tasks    Type = "tasks"    // []string
)

// The groups of options.
const (
	Inputs       = "Inputs and artifacts"
	Dependencies = "Dependencies"
	Resources    = "Resources and placement"
	Timing       = "Timing and retries"
	Hooks        = "Hooks"
	Arrays       = "Job arrays"
)

// Use is a set of rules about where an option is available.
type Use uint

// The rules.
const (
	Custom        Use = 1 << iota // [Parse] skips it. [ParseArray], [ParseDependencies] or the client reads it.
	Local                         // Only flags and workflow files have it.
	NoFlag                        // "mw submit" has no such flag.
	NoPython                      // Python has no such keyword.
	Command                       // It concerns commands, so Python does not offer it for functions.
	Verbatim                      // The repeatable flag keeps the spaces around its values.
	WholeWorkflow                 // With --file, the flag applies to the whole workflow.
	TopLevel                      // Like WholeWorkflow, and it is also a top-level field of a workflow file.
	NoCron                        // "mw cron add" has no such flag.
	Editable                      // "mw edit" can change it.
	Resizes                       // Like Editable, and "mw retry" and "mw resume" can change it too.
	WorkflowOnly                  // Only workflows and their steps have it.
)

// Is reports whether any of the rules applies to the option.
func (o *Option) Is(use Use) bool { return o.Use&use != 0 }

// Find returns the named option, or the zero Option.
func Find(name string) Option {
	for i := range Table {
		if Table[i].Name == name {
			return Table[i]
		}
	}
	return Option{}
}

// Names returns the names of the options to which any of the rules applies.
func Names(use Use) (names []string) {
	for i := range Table {
		if Table[i].Is(use) {
			names = append(names, Table[i].Name)
		}
	}
	return names
}
