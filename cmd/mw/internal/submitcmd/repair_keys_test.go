package submitcmd

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/policy/option"
)

// stepValues has a value for each key of a step that does not change what the step computes. The generator
// replaces @ with a text that is unique to the step.
var stepValues = map[string]any{
	"name": "name-@", "env": []string{"MODE=fast"}, "secret": []string{"OTHER=other"}, "label": []string{"team=data"}, "dir": "/",
	"here": true, "stdin": "hello", "queue": "night", "priority": 5, "hold": true, "key": "key-@", "key-for": "1h", "unique": "unique-@",
	"shell": "bash", "export": "NONE", "input": []string{"main_test.go"}, "inherit-files": true, "order-key": "order-@",
	"order-continue": true, "if": `params.mode == "on"`, "skip-on": "99", "allow-failure": true, "finally": true, "cpus": 2, "mem": "64M",
	"max-mem": "128M", "gpus": 1, "need": []string{"license=1"}, "nodes": 1, "on": []string{"site=lab"}, "constraint": "site=lab",
	"exclusive": true, "in": "1ms", "timeout": "1h", "signal": "USR1@90", "expire": "1h", "retries": 1, "backoff": "1ms",
	"retry-on": "1", "fail-on": "3", "at-most-once": true, "grace": "1s", "lost-after": "1m", "on-failure": "true", "on-success": "true",
	"array": "1-3", "each": []string{"x", "y", "z"}, "jobs": 2, "max-fails": 2, "handler": "call",
	"image": "box", "description": "a step", "outputs": "*.out", "undoes": "list", "optional-secret": "UNSET=missing",
	"after": "lock", "after-any": "mid", "after-failed": "optional", "after-each": "parts", "each-from": "list",
	"at": nil, "webhook": nil, // The generator computes these values.
}

// topLevelValues has a value for each optional key of a file. The generator replaces @ with the run's directory.
var topLevelValues = map[string]any{
	"name": "etl", "description": "a workflow", "label": []string{"team=data"}, "secret": []string{"GIVEN=other", "SHARED=other"},
	"optional-secret": "UNSET=missing", "defaults": fields{"priority": 1}, "timeout": "1h", "key": "@", "unique": "@",
	"debounce": "1ms", "max-delay": "1s", "successor": true, "on-failure": "echo >> @/alerts", "on-success": "true",
	"webhook": nil, // The generator computes this value.
}

// uniqueKeys lists the keys that require "unique". A step cannot have them.
var uniqueKeys = []string{"debounce", "max-delay", "successor"}

var fanOutKeys = []string{"array", "each", "each-from"}

// prerequisites returns the keys that a step needs together with the given key.
func prerequisites(key string) []string {
	switch requires := option.Find(key).Requires; {
	case key == "max-mem":
		return []string{"mem", "retries"}
	case key == "after-each":
		return []string{"array"}
	case key == "inherit-files":
		return []string{"after"}
	default:
		return requires[:min(1, len(requires))]
	}
}

// excludes reports whether mw refuses a step with both keys.
func excludes(a, b string) bool {
	refused := map[string][]string{
		"array": {"each", "each-from"}, "each": {"each-from"}, "skip-on": fanOutKeys, "nodes": fanOutKeys,
		"after-each": {"finally", "inherit-files", "in"}, "input": {"dir", "here"}, "inherit-files": {"dir", "here"},
		"handler": {"here", "input", "export"}, "max-mem": fanOutKeys, "order-key": fanOutKeys,
		"outputs": {"dir", "here"},
	}
	isCommandOption := option.Find(b).Use&option.Command != 0
	return slices.Contains(refused[a], b) || slices.Contains(option.Find(a).Unless, b) || a == "handler" && isCommandOption
}

// withKeys adds keys and their prerequisites to a step's keys. It returns nil if they conflict.
func withKeys(keys []string, added ...string) []string {
	keys = slices.Clone(keys)
	for _, key := range added {
		keys = append(append(keys, key), prerequisites(key)...)
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	for _, a := range keys {
		if slices.ContainsFunc(keys, func(b string) bool { return excludes(a, b) }) {
			return nil
		}
	}
	return keys
}

// withTopLevelKeys is like withKeys, for the top level of a file.
func withTopLevelKeys(keys []string, added ...string) []string {
	keys = slices.Concat(keys, added)
	if slices.Contains(keys, "max-delay") {
		keys = append(keys, "debounce")
	}
	if slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(uniqueKeys, key) }) {
		keys = append(keys, "unique")
	}
	if slices.Contains(keys, "unique") && slices.Contains(keys, "key") {
		return nil
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// A fileKeys holds the generated keys of one workflow file.
type fileKeys struct {
	topLevel []string
	steps    [][]string
}

// fileCount is the number of workflows that share the generated steps. Each workflow needs its own cluster.
const fileCount = 6

// coverKeyPairs returns files in which each valid pair of keys meets. Two keys of steps share a step. A top-level
// key shares a file with each other top-level key, and with each of the stepKeys.
func coverKeyPairs(r *rand.Rand, stepKeys []string) []fileKeys {
	files := make([]fileKeys, fileCount)
	for i, step := range coverStepPairs(r, stepKeys) {
		files[i%fileCount].steps = append(files[i%fileCount].steps, step)
	}
	var pairs []fileKeys
	topLevel := slices.Sorted(maps.Keys(topLevelValues))
	for i, a := range topLevel {
		for _, b := range topLevel[:i] {
			if keys := withTopLevelKeys(nil, a, b); keys != nil {
				pairs = append(pairs, fileKeys{topLevel: keys})
			}
		}
		for _, b := range stepKeys {
			pairs = append(pairs, fileKeys{topLevel: withTopLevelKeys(nil, a), steps: [][]string{withKeys(nil, b)}})
		}
	}
	r.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
	for _, pair := range pairs {
		files = placePair(r, files, pair)
	}
	return files
}

// placePair adds the pair's top-level keys to the file that lacks the fewest of them, among the files that have
// the pair's other keys. Each top-level key thus stays absent from some files. If no file fits, it adds a file.
func placePair(r *rand.Rand, files []fileKeys, pair fileKeys) []fileKeys {
	best, fewest := -1, 0
	for _, i := range r.Perm(len(files)) {
		present := slices.Concat(files[i].steps...)
		lacksStepKey := slices.ContainsFunc(slices.Concat(pair.steps...), func(key string) bool { return !slices.Contains(present, key) })
		keys := withTopLevelKeys(files[i].topLevel, pair.topLevel...)
		if keys == nil || lacksStepKey {
			continue
		}
		if added := len(keys) - len(files[i].topLevel); best < 0 || added < fewest {
			best, fewest = i, added
		}
	}
	if best < 0 {
		return append(files, pair)
	}
	files[best].topLevel = withTopLevelKeys(files[best].topLevel, pair.topLevel...)
	return files
}

// coverStepPairs returns the keys of as many steps as it takes for each valid pair to share a step.
func coverStepPairs(r *rand.Rand, all []string) (steps [][]string) {
	var open [][]string
	for i, a := range all {
		for _, b := range all[:i] {
			if withKeys(nil, a, b) != nil {
				open = append(open, []string{a, b})
			}
		}
	}
	r.Shuffle(len(open), func(i, j int) { open[i], open[j] = open[j], open[i] })
	for len(open) > 0 {
		var keys []string
		// Small steps keep one key from hiding the effect of another.
		for _, pair := range open[:min(len(open), pairsPerStep)] {
			if more := withKeys(keys, pair...); more != nil {
				keys = more
			}
		}
		open = slices.DeleteFunc(open, func(pair []string) bool { return slices.Contains(keys, pair[0]) && slices.Contains(keys, pair[1]) })
		steps = append(steps, keys)
	}
	return steps
}

const pairsPerStep = 20

// The keys come from the schema, and from the names that the parser considers when it corrects an unknown key.
func TestRepairGeneratorKnowsEveryKey(t *testing.T) {
	var schema struct {
		Properties  fields
		Definitions struct{ Fields struct{ Properties fields } }
	}
	must(0, json.Unmarshal(taskFormat().Schema(), &schema))
	check := func(table string, generated, inSchema fields, unknownKey string, others ...string) {
		var keys []string
		format := taskFormat()
		format.Nearest = func(_ string, names []string) string {
			keys = slices.Clone(names)
			return ""
		}
		if _, err := format.Parse([]byte(unknownKey)); err == nil || len(keys) == 0 || len(inSchema) == 0 {
			t.Fatalf("cannot list the keys for %s: %v", table, err)
		}
		for _, key := range slices.AppendSeq(keys, maps.Keys(inSchema)) {
			if _, ok := generated[key]; !ok && !slices.Contains(others, key) {
				t.Errorf("add %s to %s", key, table)
			}
		}
	}
	// The keys for schedules change no step, and package integration of ops tests their repairs.
	check("topLevelValues", topLevelValues, schema.Properties, "unknown: 1", "version", "params", "tasks", "schedule", "after", "wait-timeout")
	check("stepValues", stepValues, schema.Definitions.Fields.Properties, "tasks: {a: {unknown: 1}}", append([]string{"run"}, uniqueKeys...)...)
}
