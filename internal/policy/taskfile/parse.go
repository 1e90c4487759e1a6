package taskfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/mwqueue/mw/internal/policy/unversioned"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// Limits for one workflow file. The content of a YAML alias is counted once for every use of the
// alias.
const (
	MaxBytes  = 16 << 20  // file size
	MaxTasks  = 10_000    // number of tasks
	maxValues = 1_000_000 // number of scalars and map keys
	maxTexts  = 64 << 20  // total bytes of all scalars
	maxMerges = 10        // nesting depth of merged maps
)

// runField holds a task's command.
const runField = "run"

// hookDefaults lists the fields of a file's defaults that also apply to its hooks.
var hookDefaults = []string{"dir", "here", "queue"}

// descriptionField holds a comment on a workflow or a task.
const descriptionField = "description"

// hasParam reports whether a value refers to a parameter. The caller checks such a value after its expansion.
func hasParam(text string) bool { return strings.Contains(text, "$(mw.params.") }

// Parse parses a workflow file in YAML or JSON. Any error is an [*Error].
func (f Format) Parse(data []byte) (*File, error) {
	if len(data) > MaxBytes {
		return nil, Place{}.errorf("the file has more than %d MiB", MaxBytes>>20)
	}
	data, err := toUTF8(data)
	if err != nil {
		return nil, err
	}
	isJSON := json.Valid(data)
	if isJSON {
		data = jsonEscapes().ReplaceAllFunc(data, toYAML)
	}
	var doc yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	switch err := decoder.Decode(&doc); {
	case errors.Is(err, io.EOF):
		return nil, Place{}.errorf("the file is empty")
	case err != nil:
		return nil, syntaxError(data, err)
	}
	if err := checkTags(&doc, data); err != nil {
		return nil, err
	}
	r := parser{Format: f, isJSON: isJSON}
	file, err := r.file(doc.Content[0])
	if err != nil {
		return nil, err
	}
	var more yaml.Node
	if err := decoder.Decode(&more); err == nil {
		return nil, placeOf(&more).errorf("a second YAML document begins here, but a file may have only one")
	} else if !errors.Is(err, io.EOF) {
		return nil, syntaxError(data, err)
	}
	return file, nil
}

var yamlLine = lazyregexp.New(`^yaml: (?:line (\d+): )?`)

// syntaxError converts a YAML parser error to an [*Error], with a clearer message for common
// mistakes.
func syntaxError(data []byte, err error) error {
	at, text := Place{Line: 1}, err.Error()
	if found := yamlLine().FindStringSubmatch(text); found != nil {
		text = text[len(found[0]):]
		if found[1] != "" {
			at.Line, _ = strconv.Atoi(found[1])
		}
	}
	lines := strings.Split(string(data), "\n")
	// The parser's line number can be off by one.
	for number := max(1, at.Line-1); number <= min(at.Line+1, len(lines)); number++ {
		line := lines[number-1]
		indent := line[:len(line)-len(strings.TrimLeft(line, " \t"))]
		switch {
		case strings.Contains(indent, "\t"):
			return Place{number, 1 + strings.Index(indent, "\t")}.errorf("the line is indented with a tab: YAML requires spaces")
		case strings.HasPrefix(line, "```"):
			return Place{number, 1}.errorf("the line is a Markdown code fence: remove it")
		case strings.Contains(line, noBreak):
			return Place{Line: number}.errorf("the line has %s", noBreakText)
		case bareCron().MatchString(line):
			return Place{Line: number}.errorf("YAML cannot read a value that starts with * or @: write the cron expression in quotes")
		}
	}
	return at.errorf("%s", text)
}

// A no-break space looks like a space, but YAML treats it as an ordinary character.
const (
	noBreak     = "\u00a0"
	noBreakText = "a no-break space, probably copied from a web page: replace it with a normal space"
)

func (r *parser) file(root *yaml.Node) (*File, error) {
	top, err := r.pairs(root, "the file", 0)
	if err != nil {
		return nil, err
	}
	file, tasks, defaults := new(File), (*yaml.Node)(nil), &rawTask{}
	if file.StatesVersion, err = r.readVersion(top); err != nil {
		return nil, err
	}
	for _, p := range top {
		switch p.name {
		case versionField:
		case "key":
			if file.Key, err = r.text(p.value, "key"); err == nil && file.Key == "" {
				err = placeOf(p.value).errorf("key is empty")
			}
		case "defaults":
			if defaults, err = r.rawTask(p.value, "defaults"); err == nil && resolveAlias(p.value).Kind != yaml.MappingNode {
				_, err = r.pairs(p.value, "defaults", 0) // not a map, so pairs returns the error
			}
		case "tasks":
			tasks = p.value
		case descriptionField:
			err = r.checkDescription(p)
		case scheduleField, afterField, waitTimeoutField:
			err = r.scheduleValue(file, p)
		case "params":
			file.Params, err = r.value(Field{Name: "params", Kind: Pairs}, p.value)
		default:
			err = r.topLevelValue(file, p)
		}
		if err != nil {
			return nil, err
		}
	}
	if tasks == nil {
		return nil, placeOf(root).errorf("the file has no tasks")
	}
	for _, name := range hookDefaults {
		if v, ok := defaults.values[name]; ok {
			file.HookDefaults = append(file.HookDefaults, v)
		}
	}
	all, err := r.pairs(tasks, "tasks", 0)
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, placeOf(tasks).errorf("the file has no tasks")
	case len(all) > MaxTasks:
		return nil, all[MaxTasks].at.errorf("the file has more than %d tasks: use an array to run one task for many values", MaxTasks)
	}
	for _, p := range all {
		if err := CheckName(p.name); err != nil {
			return nil, p.at.errorf("%v", err)
		}
		d, err := r.rawTask(p.value, p.name)
		if err != nil {
			return nil, err
		}
		t, err := r.task(p, d, defaults)
		if err != nil {
			return nil, err
		}
		file.Tasks = append(file.Tasks, t)
	}
	if err := r.resolveDependencies(file); err != nil {
		return file, err
	}
	return file, r.resolveInheritance(file.Tasks, defaults.values[inheritField])
}

// checkDescription accepts text, or no value.
func (r *parser) checkDescription(p pair) error {
	if resolveAlias(p.value).Tag == "!!null" {
		return nil
	}
	_, err := r.text(p.value, p.name)
	return err
}

// topLevelValue parses a field that applies to the whole workflow.
func (r *parser) topLevelValue(file *File, p pair) error {
	f, ok := r.field(p.name)
	if !ok || !slices.Contains(r.TopLevel, p.name) {
		names := append([]string{versionField, "tasks", "defaults", "params", "key", descriptionField, scheduleField, afterField, waitTimeoutField}, r.TopLevel...)
		return p.at.errorf("there is no field %.60q here%s; a file has %s", p.name, r.suggestion(p.name, names), strings.Join(names, ", "))
	}
	texts, err := r.value(f, p.value)
	file.Values = append(file.Values, Value{Field: f.Name, Texts: texts, At: placeOf(p.value)})
	return err
}

// A rawTask holds the fields of one task before defaults are applied. The file's "defaults" section
// is also parsed into a rawTask.
type rawTask struct {
	run    *yaml.Node       // nil if not set
	values map[string]Value // Texts is nil in a value that clears its default

	itemFormat string
}

func (r *parser) rawTask(n *yaml.Node, what string) (*rawTask, error) {
	d := &rawTask{values: make(map[string]Value)}
	if resolveAlias(n).Kind != yaml.MappingNode {
		d.run = n
		return d, nil
	}
	pairs, err := r.pairs(n, what, 0)
	if err != nil {
		return nil, err
	}
	for _, p := range pairs {
		if p.name == scriptField {
			return nil, p.at.errorf("%v", unversioned.ErrScript)
		}
		f, ok := r.field(p.name)
		if p.name == runField {
			d.run = p.value
			continue
		}
		if p.name == descriptionField && !ok {
			if err := r.checkDescription(p); err != nil {
				return nil, err
			}
			continue
		}
		if !ok {
			return nil, p.at.errorf("there is no field %.60q%s", p.name, r.suggestion(p.name, r.names()))
		}
		v := Value{Field: f.Name, At: placeOf(p.value), IsJSON: f.Items && hasStructuredItems(p.value)}
		switch {
		case clearsDefault(f, p.value) && f.KeepsEmpty:
			v.Texts = []string{}
		case clearsDefault(f, p.value):
		case v.IsJSON:
			v.Texts, err = r.items(p.value)
		case p.name == sourceField && resolveAlias(p.value).Kind == yaml.MappingNode:
			v.Texts, d.itemFormat, err = r.source(p.value)
		default:
			v.Texts, err = r.value(f, p.value)
		}
		if err != nil {
			return nil, err
		}
		d.values[f.Name] = v
	}
	return d, nil
}

// clearsDefault reports whether a value is an empty list, which stands for no value instead of the default.
// An empty list of items stays an error, because the step would run once without an item.
func clearsDefault(f Field, n *yaml.Node) bool {
	list := resolveAlias(n)
	isList := f.Kind == List || f.Kind == Tasks || f.Kind == Pairs
	return isList && !f.Items && list.Kind == yaml.SequenceNode && len(list.Content) == 0
}

// command parses a task's "run" field into t.Shell or t.Argv.
func (r *parser) command(t *Task, n *yaml.Node) error {
	words, err := r.list(n, "the command of "+t.Name)
	if err != nil {
		return err
	}
	if strings.TrimSpace(words[0]) == "" {
		return placeOf(n).errorf("the command of %s is empty", t.Name)
	}
	if resolveAlias(n).Kind == yaml.SequenceNode {
		t.Argv = words
	} else {
		t.Shell = words[0]
	}
	return nil
}

// value parses the value of a field according to its Kind.
func (r *parser) value(f Field, n *yaml.Node) ([]string, error) {
	switch f.Kind {
	case List, Tasks:
		return r.list(n, f.Name)
	case Pairs:
		if resolveAlias(n).Kind != yaml.MappingNode {
			texts, err := r.list(n, f.Name)
			seen := make(map[string]bool, len(texts))
			for _, text := range texts {
				name := nameOf(text)
				if seen[name] {
					return nil, placeOf(n).errorf("%s has %s twice", f.Name, name)
				}
				seen[name] = true
			}
			return texts, err
		}
		pairs, err := r.pairs(n, f.Name, 0)
		texts := make([]string, len(pairs))
		for i, p := range pairs {
			texts[i] = p.name
			if v := resolveAlias(p.value); v.Tag == "!!null" {
				if v.Value != "" && !r.isJSON {
					return nil, placeOf(p.value).errorf("YAML reads the value of %s as null: write %.20q in quotes, or leave the value out", p.name, v.Value)
				}
				continue
			}
			value, err := r.text(p.value, p.name)
			if err != nil {
				return nil, err
			}
			texts[i] += "=" + value
		}
		return texts, err
	}
	text, err := r.text(n, f.Name)
	if f.Kind == Switch && err == nil && !hasParam(text) {
		switch strings.ToLower(text) {
		case "true", "yes", "on":
			text = "true"
		case "false", "no", "off":
			text = "false"
		default:
			err = placeOf(n).errorf("%s is %.40q, want true or false", f.Name, text)
		}
	}
	return []string{text}, err
}

// task builds a Task from the task's own fields (d) and the file's defaults.
func (r *parser) task(named pair, d, defaults *rawTask) (Task, error) {
	t := Task{Name: named.name, At: named.at}
	run, calls := d.run, slices.ContainsFunc(r.Fields, func(f Field) bool {
		return f.Calls && (d.values[f.Name].Texts != nil || defaults.values[f.Name].Texts != nil)
	})
	if run == nil {
		run = defaults.run
	}
	var err error
	switch {
	case run == nil && !calls:
		err = t.At.errorf("%s has no command: add a %s field", t.Name, runField)
	case run == nil:
	case calls:
		t.Payload, err = r.payload(run)
	default:
		err = r.command(&t, run)
	}
	if err != nil {
		return t, err
	}
	has := func(field string) bool { return d.values[field].Texts != nil }
	t.ItemFormat = defaults.itemFormat
	if has(sourceField) {
		t.ItemFormat = d.itemFormat
	}
	for _, f := range r.Fields {
		v, own := d.values[f.Name]
		def, ok := defaults.values[f.Name]
		if ok && (slices.ContainsFunc(f.Unless, has) || f.With != "" && !has(f.With) && defaults.values[f.With].Texts == nil) {
			ok = false
		}
		switch {
		case has(f.Name) && ok && f.Kind == Pairs:
			v.Texts = slices.Concat(without(def.Texts, v.Texts), v.Texts)
		case !own && ok:
			v = def
		}
		if v.Texts != nil {
			t.Values = append(t.Values, v)
		}
	}
	return t, nil
}

// nameOf returns the NAME of a NAME=VALUE pair.
func nameOf(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	return name
}

// without returns the NAME=VALUE entries of pairs whose NAME does not occur in the others list.
func without(pairs, others []string) []string {
	names := make(map[string]bool, len(others))
	for _, other := range others {
		names[nameOf(other)] = true
	}
	return slices.DeleteFunc(slices.Clone(pairs), func(pair string) bool { return names[nameOf(pair)] })
}
