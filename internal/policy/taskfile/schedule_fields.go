package taskfile

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// These top-level fields connect a workflow with schedules.
const (
	scheduleField    = "schedule"
	afterField       = "after"
	waitTimeoutField = "wait-timeout"
)

// schedulePrefix marks the name of a schedule in the top-level field "after".
const schedulePrefix = "schedule="

// bareCron matches a line with an unquoted cron expression that is not valid YAML.
var bareCron = lazyregexp.New(`\b(cron|schedule): +(\*[ /]|@)`)

// timingFields lists the fields of a schedule.
var timingFields = []string{"cron", "zone", "overlap", "missed", "jitter"}

// scheduleValue parses one of these fields into the file.
func (r *parser) scheduleValue(file *File, p pair) (err error) {
	switch p.name {
	case afterField:
		file.AfterSchedules, err = r.upstreams(p.value)
	case waitTimeoutField:
		file.WaitTimeout = Value{Field: p.name, At: placeOf(p.value)}
		file.WaitTimeout.Texts, err = r.value(Field{Name: p.name, Kind: Duration}, p.value)
	default:
		file.Schedule, err = r.timing(p.value)
	}
	return err
}

// upstreams returns the names in the top-level field "after".
func (r *parser) upstreams(n *yaml.Node) (names []string, _ error) {
	if resolveAlias(n).Kind == yaml.MappingNode {
		return nil, placeOf(n).errorf("after is a map, want schedule=NAME; to limit the wait, add the field %s", waitTimeoutField)
	}
	texts, err := r.list(n, afterField)
	for _, text := range texts {
		name, ok := strings.CutPrefix(text, schedulePrefix)
		if !ok {
			return nil, placeOf(n).errorf("after is %.60q, want schedule=NAME; to wait for a task, pass --after", text)
		}
		if err := task.CheckSchedule(name); err != nil && !hasParam(name) {
			return nil, placeOf(n).errorf("after: %v; write several schedules as a list", err)
		}
		names = append(names, name)
	}
	return names, err
}

// timing parses the field "schedule", which is a map or only a cron expression.
func (r *parser) timing(n *yaml.Node) (values []Value, err error) {
	pairs := []pair{{name: "cron", value: n}}
	if resolveAlias(n).Kind != yaml.ScalarNode {
		if pairs, err = r.pairs(n, scheduleField, 0); err != nil {
			return nil, err
		}
	}
	for _, p := range pairs {
		if resolveAlias(p.value).Tag == "!!null" && strings.Contains(p.name, " ") {
			return nil, p.at.errorf("a comma ends the cron expression here: write the expression in quotes")
		}
		if !slices.Contains(timingFields, p.name) {
			const format = "schedule has no field %.60q%s; it has %s"
			return nil, p.at.errorf(format, p.name, r.suggestion(p.name, timingFields), strings.Join(timingFields, ", "))
		}
		text, err := r.text(p.value, p.name)
		if err != nil {
			return nil, err
		}
		values = append(values, Value{Field: p.name, Texts: []string{text}, At: placeOf(p.value)})
	}
	if _, ok := (Task{Values: values}).Value("cron"); !ok {
		return nil, placeOf(n).errorf("schedule has no cron: write {cron: '0 3 * * *'}")
	}
	return values, nil
}

// scheduleNodes returns the content of a map with the fields about schedules.
func scheduleNodes(file *File) (content []*yaml.Node) {
	if len(file.Schedule) > 0 {
		timing := &yaml.Node{Kind: yaml.MappingNode}
		for _, v := range file.Schedule {
			timing.Content = append(timing.Content, textNode(v.Field), textNode(v.Texts[0]))
		}
		content = append(content, textNode(scheduleField), timing)
	}
	var after []string
	for _, name := range file.AfterSchedules {
		after = append(after, schedulePrefix+name)
	}
	if len(after) > 0 {
		content = append(content, textNode(afterField), valueNode(List, after))
	}
	if limit := file.WaitTimeout.Texts; len(limit) > 0 {
		content = append(content, textNode(waitTimeoutField), valueNode(Duration, limit))
	}
	return content
}

// addScheduleFields adds the fields about schedules to the top-level properties of a schema.
func addScheduleFields(top object) {
	text := func(description string) object { return object{"type": "string", "description": description} }
	rule := func(description string, names ...string) object {
		return object{"description": description, "anyOf": []any{object{"enum": names}, object{"type": "string", "pattern": `\$\(mw\.params\.`}}}
	}
	cron, upstream := text("A cron expression, or a text such as @every 10m"), object{"type": "string", "pattern": "^" + schedulePrefix}
	timing := object{"type": "object", "additionalProperties": false, "required": []string{"cron"}, "properties": object{
		"cron":    cron,
		"zone":    text("The time zone, such as Europe/Berlin; default: the time zone of the machine that applies the file"),
		"overlap": rule("What happens while the previous run is unfinished; default: both run", "skip", "queue", "replace"),
		"missed":  rule("What happens to the times that an outage has missed; default: run-once", "run-once", "all", "skip"),
		"jitter":  object{"type": []string{"string", "number"}, "description": "Delay each run by a random time of up to this duration"},
	}}
	top[scheduleField] = object{"description": "When the workflow runs; see mw cron apply", "anyOf": []any{cron, timing}}
	top[afterField] = object{
		"description": "schedule=NAME waits for the success of that schedule's latest time at or before this run's time",
		"anyOf":       []any{upstream, object{"type": "array", "minItems": 1, "items": upstream}},
	}
	top[waitTimeoutField] = object{
		"description": "End the run as expired if it has waited this long for the schedules in after; default: no limit",
		"type":        []string{"string", "number"},
	}
}
