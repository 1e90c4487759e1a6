package submitcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// A setting is the value of one option of a schedule.
type setting struct {
	value    string
	isHidden bool // the value may be secret, or means nothing to a reader
}

// replacedSettings describes each setting of a schedule that its new version has changed or dropped. It omits
// the times, the commands, and the steps that the new version lacks.
func replacedSettings(before, after ops.Schedule) (changes []string) {
	changes = describeChanges("", scheduleSettings(before), scheduleSettings(after))
	for _, step := range before.Steps {
		i := slices.IndexFunc(after.Steps, func(s ops.StoredStep) bool { return s.Name == step.Name })
		if i >= 0 && !isSingleArray(before) {
			changes = append(changes, describeChanges("step "+step.Name+": ", specSettings(step.Spec), specSettings(after.Steps[i].Spec))...)
		}
	}
	return changes
}

// scheduleChanges describes every difference between the definitions of two schedules. The result is empty only if they
// submit the same tasks at the same times.
func scheduleChanges(before, after ops.Schedule) (changes []string) {
	settingsOf := func(s ops.Schedule) map[string]setting {
		settings := scheduleSettings(s)
		settings["times"], settings["owner"] = setting{value: s.Cron}, setting{value: s.Owner}
		return settings
	}
	compare := func(prefix string, before, after map[string]setting) {
		changes = slices.Concat(changes, describeChanges(prefix, before, after), describeAdditions(prefix, before, after))
	}
	compare("", settingsOf(before), settingsOf(after))
	steps := make(map[string]ops.StoredStep)
	for _, step := range before.Steps {
		steps[step.Name] = step
	}
	for _, step := range after.Steps {
		if old, exists := steps[step.Name]; exists {
			compare("step "+step.Name+": ", stepSettings(old), stepSettings(step))
		} else {
			changes = append(changes, "added step "+step.Name)
		}
		delete(steps, step.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(steps)) {
		changes = append(changes, "removed step "+name)
	}
	if len(changes) == 0 && !bytes.Equal(definitionOf(before), definitionOf(after)) {
		return []string{"changed the workflow"}
	}
	return changes
}

// definitionOf encodes the task of a schedule without the fields that depend on who has stored it, and when.
func definitionOf(s ops.Schedule) []byte {
	steps := slices.Clone(s.Steps)
	for i := range steps {
		steps[i].Spec = comparableSpec(steps[i].Spec)
	}
	data, _ := json.Marshal([]any{comparableSpec(s.Spec), steps}) // The views are made for JSON.
	return data
}

func comparableSpec(spec task.Spec) task.Spec {
	spec = seal.Remove(spec).WithoutFileMetadata()
	if spec.Inputs != nil {
		spec.Inputs = new(*spec.Inputs)
		spec.Inputs.Namespace = ""
	}
	spec.Owner, spec.Requires = "", nil
	return spec
}

func stepSettings(step ops.StoredStep) map[string]setting {
	settings := specSettings(step.Spec)
	delete(settings, "name")
	settings["run"] = setting{value: step.Command, isHidden: true}
	for field, names := range step.After {
		settings[field] = setting{value: strings.Join(names, ", ")}
	}
	if len(step.Items) > 0 {
		settings["each"] = setting{value: fmt.Sprintf("%s", step.Items), isHidden: true}
	}
	return settings
}

func describeAdditions(prefix string, before, after map[string]setting) (changes []string) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		switch now := after[name]; {
		case before[name].value != "" || now.value == "":
		case now.isHidden:
			changes = append(changes, fmt.Sprintf("%sadded %s", prefix, name))
		default:
			changes = append(changes, fmt.Sprintf("%sset %s to %s", prefix, name, console.Abbreviate(now.value, 100)))
		}
	}
	return changes
}

// timesText formats a schedule's expression and time zone.
func timesText(s ops.Schedule) string { return strings.TrimSpace(s.Cron + " " + s.Zone) }

func describeChanges(prefix string, before, after map[string]setting) (changes []string) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		old, now := before[name], after[name]
		was := console.Abbreviate(old.value, 100)
		switch {
		case old.value == "" || old.value == now.value:
		case old.isHidden && now.value == "":
			changes = append(changes, fmt.Sprintf("%sremoved %s", prefix, name))
		case old.isHidden:
			changes = append(changes, fmt.Sprintf("%schanged %s", prefix, name))
		case now.value == "":
			changes = append(changes, fmt.Sprintf("%sremoved %s, which was %s", prefix, name, was))
		default:
			changes = append(changes, fmt.Sprintf("%schanged %s from %s to %s", prefix, name, was, console.Abbreviate(now.value, 100)))
		}
	}
	return changes
}

// isSingleArray reports whether a schedule's workflow only holds an array; see workflow.Recurring.
func isSingleArray(s ops.Schedule) bool {
	return len(s.Steps) == 1 && s.Steps[0].Name == "array" && s.Steps[0].Spec.Array != nil
}

func scheduleSettings(s ops.Schedule) map[string]setting {
	settings := specSettings(withoutSource(s.Spec))
	settings["source"] = setting{value: recordedSource(s.Spec).String()}
	if isSingleArray(s) {
		maps.Copy(settings, specSettings(s.Steps[0].Spec))
	}
	settings["zone"], settings["overlap"], settings["missed"] = setting{value: s.Zone}, setting{value: s.Overlap}, setting{value: s.Missed}
	if s.Jitter > 0 {
		settings["jitter"] = setting{value: cmdline.DurationArg(time.Duration(s.Jitter))}
	}
	if s.Spec.Workflow != nil {
		for name, value := range s.Spec.Workflow.Params {
			settings["param "+name] = setting{value: cmp.Or(value, `""`)}
		}
	}
	return settings
}

// withoutSource removes the labels that record a [directorySource].
func withoutSource(spec task.Spec) task.Spec {
	spec.Labels = maps.Clone(spec.Labels)
	delete(spec.Labels, directoryLabel)
	delete(spec.Labels, repositoryLabel)
	return spec
}

// specSettings returns the options of a spec, by their JSON names. Every field counts unless it is excluded here, so
// a new option needs no change.
func specSettings(spec task.Spec) map[string]setting {
	settings := make(map[string]setting)
	for name, value := range spec.Env {
		settings["env "+name] = setting{value: "=" + value, isHidden: true}
	}
	for _, f := range option.Fields() {
		if f.Is(option.Managed | option.Ambient) {
			f.In(&spec).SetZero()
		}
	}
	settings["after schedule"] = setting{value: strings.Join(spec.AfterSchedules, ", ")}
	spec.Shell, spec.Argv, spec.Env, spec.Workflow, spec.AfterSchedules = "", nil, nil, nil, nil
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(comparableSpec(spec).Encode(), &fields) // a spec is a JSON object
	for name, value := range fields {
		isHidden := slices.Contains([]string{"stdin", "payload", "inputs", "encrypted_env", "on_success", "on_failure", "webhook"}, name)
		settings[strings.ReplaceAll(name, "_", "-")] = setting{strings.Trim(string(value), `"`), isHidden}
	}
	return settings
}
