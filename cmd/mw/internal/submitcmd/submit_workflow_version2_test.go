package submitcmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"
)

func TestVersion2RefusesWhatIsUnclear(t *testing.T) {
	for text, want := range map[string]string{
		"tasks: {a: {script: ls}}":                                                       `write its text in "run"`,
		"params: {d: 1}\nkey: k-$d\ntasks: {a: ls}":                                      "write $(mw.params.NAME)",
		"params: {d: 1}\ntasks: {a: {run: ls, if: $(mw.params.d) > 0}}":                  "write params.NAME",
		"params: {d: 1}\ntasks: {a: {run: ls, if: params.d > 0}}":                        "convert strings",
		"params: {d: 1}\ntasks: {a: {run: ls, env: {d: 2}}}":                             "d is a parameter",
		"tasks: {a: [ls, $(mw.params.d)]}":                                               "no parameter",
		"tasks: {a: [ls, $(mw.items)]}":                                                  "invalid reference",
		"tasks: {a: [ls, $(mw.item)]}":                                                   "needs each",
		"tasks: {a: {each: [x], run: ls, queue: $(mw.item)}}":                            "queue cannot contain",
		"tasks: {a: '#!/bin/sh ls'}":                                                     "start the text with |",
		"tasks: {a: {run: ls, here: true, outputs: x}}":                                  "scratch directory",
		"tasks: {a: {run: ls, outputs: ../x}}":                                           "relative path",
		"tasks: {a: ls, b: {run: ls, undoes: a}}":                                        "requires finally",
		"tasks: {a: {run: ls, finally: true, undoes: a}}":                                "without finally",
		"tasks: {a: {run: ls, secret: A, optional-secret: A}}":                           "both set",
		"tasks: {a: ls, b: {run: ls, each-from: {step: a, format: csv}}}":                "want lines, json or jsonl",
		"tasks: {a: {handler: h}, b: {run: ls, each-from: a}}":                           "format: json",
		"tasks: {a: ls, b: {run: ls, each-from: a, input: $(mw.item)}}":                  "before the items are known",
		"tasks: {a: {run: ls, array: 1}, b: {run: ls, array: 1, after-each: a, in: 1s}}": "cannot have a delay",
	} {
		if _, err := workflowOf(t, "version: 2\n"+text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestVersion2RefusesReferencesThatTheShellWouldRun(t *testing.T) {
	for command, variable := range map[string]string{
		`rm -rf "exports/$(mw.params.day)"`:           "${day}",
		`echo $(basename ${A:-$(mw.item)})`:           "${MW_ITEM}",
		"cat <<END\n$(mw.item.first-name)\nEND":       "${MW_FIELD_first_name}",
		"#!/bin/sh\necho $(mw.item)":                  "${MW_ITEM}",
		"#!/usr/bin/env -S A=b bash -u\n: $(mw.item)": "${MW_ITEM}",

		`ls # $(mw.item)`:                            "",
		`echo '$(mw.item)' "\$(mw.item)" $(mw.sh)`:   "",
		"cat <<'END'\n$(mw.item)\nEND":               "",
		`echo $(mw.item) "`:                          "",
		"#!/usr/bin/env perl\nprint \"$(mw.item)\";": "",
	} {
		for _, file := range []fields{
			{"tasks": fields{"a": command}},
			{"tasks": fields{"a": fields{"run": "ls", "on-success": command}}},
			{"tasks": fields{"a": "ls"}, "on-failure": command},
		} {
			file["version"] = 2
			w, err := workflowOf(t, string(must(json.Marshal(file))))
			switch {
			case variable != "":
				if err == nil || !strings.Contains(err.Error(), "write "+variable) {
					t.Errorf("%v: got %v, want an error with %s", file, err, variable)
				}
			case err != nil:
				t.Errorf("%v: %v", file, err)
			case !strings.Contains(string(must(json.Marshal(w.spec))), string(must(json.Marshal(command)))):
				t.Errorf("%v: the command has changed", file)
			}
		}
	}
}

func TestVersion2InheritsOnlyWhereFilesCanArrive(t *testing.T) {
	const start = "version: 2\ntasks:\n  plain: ls\n  files: {run: ls, outputs: x}\n  call: {handler: h}\n"
	for step, canReceive := range map[string]bool{
		"after: plain": false, "each-from: plain": false, "after: call": false,
		"after: [plain, files]": true, "after: [plain, key=k]": true, "finally: true": true,
	} {
		_, err := workflowOf(t, start+"  last: {run: ls, inherit-files: true, "+step+"}")
		if (err == nil) != canReceive || err != nil && !strings.Contains(err.Error(), "no dependency has outputs") {
			t.Errorf("%s: got %v", step, err)
		}
		w := must(workflowOf(t, start+"  last: {run: ls, "+step+"}\ndefaults: {inherit-files: true}"))
		if in := w.spec.Workflow.Plan[3].Spec.Inputs; (in != nil && in.Inherit) != canReceive {
			t.Errorf("%s: the default results in %+v", step, in)
		}
	}
}

func TestVersion2StepCanTurnRetriesOff(t *testing.T) {
	for _, off := range []string{"retries: 0", "retries: $(mw.params.n)", "at-most-once: true"} {
		text := "params: {n: 0}\ndefaults: {retries: 2, backoff: 1s, fail-on: 3}\ntasks: {a: ls, b: {run: ls, " + off + "}}"
		plan := must(workflowOf(t, "version: 2\n"+text)).spec.Workflow.Plan
		if a, b := plan[0].Spec, plan[1].Spec; a.Retries != 2 || a.Backoff.First == 0 || b.Retries != 0 {
			t.Errorf("%s: the steps are %s and %s", off, a.Encode(), b.Encode())
		}
	}
}

func TestParserAndSchemaAgreeOnVersions(t *testing.T) {
	compiler := jsonschema.NewCompiler()
	must(0, compiler.AddResource("mw.json", must(jsonschema.UnmarshalJSON(strings.NewReader(string(taskFormat().Schema()))))))
	schema := must(compiler.Compile("mw.json"))
	for text, isValid := range map[string]bool{
		"tasks: {a: {script: ls}}":                                                       false,
		"optional-secret: [A]\nschedule: '@daily'\ntasks: {a: ls}":                       true,
		"tasks: {a: ls, b: {run: ls, finally: true, undoes: a}}":                         true,
		"tasks: {a: ls, b: {run: [ls, $(mw.item)], each-from: {step: a, format: json}}}": true,
	} {
		for version, isKnown := range map[string]bool{"": true, "version: 1\n": false, "version: 2\n": true, "version: 3\n": false} {
			var document any
			must(0, yaml.Unmarshal([]byte(version+text), &document))
			_, err := workflowOf(t, version+text)
			if invalid, want := schema.Validate(document), isValid && isKnown; (err == nil) != want || (invalid == nil) != want {
				t.Errorf("%s: the parser returns %v, and the schema %v", version+text, err, invalid)
			}
		}
	}
}

func TestInsertedValuesStayText(t *testing.T) {
	const value = `{} $(mw.item) $$(mw.params.p) "*$`
	w := must(workflowOf(t, `version: 2
params: {p: }
tasks:
  a:
    each: [{f: $(mw.params.p)}]
    run: [echo, $(mw.params.p), $(mw.params.p)$(mw.item.f), $$(mw.item), "{}"]
    env: {A: $(mw.item.f)}
    stdin: $(mw.item.f)
    outputs: [$(mw.item.f)*]`, "--param", "p="+value))
	step := w.spec.Workflow.Plan[0]
	got := must(array.Fill(workflow.StepSpec(someTask, w.spec, step, nil), 0, must(array.ParseValues(step.Values[0]))[0]))
	texts := slices.Concat(got.Argv, []string{got.Env["A"], got.Env["p"], string(got.Stdin)}, got.Outputs)
	want := []string{"echo", value, value + value, "$(mw.item)", "{}", value, value, value, strings.Replace(value, "*", `\*`, 1) + "*"}
	if diff := cmp.Diff(want, texts); diff != "" {
		t.Error(diff)
	}
	if _, err := array.Fill(step.Spec, 0, json.RawMessage(`{"g":1}`)); err == nil {
		t.Error("an item without the field is accepted")
	}
}

func TestVersion2SurvivesDryRun(t *testing.T) {
	const text = `version: 2
name: n-$(mw.params.p)
params: {p: $$(mw.item)}
defaults: {queue: night, dir: /srv}
optional-secret: [A]
on-failure: echo '$(mw.item)'
tasks:
  a: {run: ls, queue: day, in: 1s, on-success: ls}
  b: {each-from: {step: a, format: jsonl}, run: [echo, $(mw.item.x), $(mw.params.p)]}
  c: {finally: true, undoes: [a, b], run: ls}`
	var printed strings.Builder
	app := cmdline.NewApp(cmdline.Program{}, SubmitCommand())
	app.Writer = &printed
	must(0, app.Run([]string{"mw", "submit", "--dry-run", "--file", writeWorkflow(t, text)}))
	want := must(workflowOf(t, text)).spec
	if diff := cmp.Diff(want, must(workflowOf(t, printed.String())).spec); diff != "" {
		t.Errorf("%s%s", printed.String(), diff)
	}
	for _, hook := range []*task.Spec{want.OnFailure, want.Workflow.Plan[0].Spec.OnSuccess} {
		if hook.Queue != "night" || hook.Dir != "/srv" || !workflow.CanLackSecret(hook, "A") {
			t.Errorf("the hook %s lacks the defaults or the optional secret", hook.Encode())
		}
	}
}

// remarks holds text that changes what a command of version 1 receives.
var remarks = strings.Fields(`{} {1} {#} {%} {/.} {table} {other} ${1} $1 $@ $MW_ITEM $MW_ITEM_JSON $MW_FIELD_other MW_INDEX
	$(mw.item) $(mw.params.p) $(mw.params.none) $(mw. $p $TOKEN ./run sys.argv shift [[ #! #mw:shell=sh "`)

// withRemarks surrounds a command with random comments and log lines.
func withRemarks(r *rand.Rand, command string) string {
	lines := []string{command}
	for range 1 + r.IntN(3) {
		text := remarks[r.IntN(len(remarks))] + " " + remarks[r.IntN(len(remarks))]
		lines = slices.Insert(lines, r.IntN(len(lines)+1), []string{"# " + text, "echo '" + text + "' >&2"}[r.IntN(2)])
	}
	return strings.Join(lines, "\n") + "\n"
}

// remarkFile returns a workflow that runs each command as each kind of step.
func remarkFile(commands ...string) fields {
	tasks := fields{"list": `echo '{"table":"a b"}' > $MW_RESULT`}
	for i, command := range commands {
		for kind, step := range map[string]fields{
			"single": {"on-failure": command}, "array": {"array": 7}, "each": {"each": []any{fields{"table": "a b"}}},
			"lines": {"each-from": "list"}, "jsonl": {"each-from": fields{"step": "list", "format": "jsonl"}}, "finally": {"finally": true},
		} {
			step["run"] = command
			tasks[fmt.Sprint(kind, " ", i)] = step
		}
	}
	return fields{"version": 2, "params": fields{"p": "x y"}, "secret": "TOKEN=given", "on-failure": commands[0], "tasks": tasks}
}

func TestRemarksChangeNothingInSpecs(t *testing.T) {
	compile := func(command string) string {
		spec := must(workflowOf(t, string(must(json.Marshal(remarkFile(command)))))).spec
		specs := []task.Spec{spec.WithRequires()}
		for _, step := range spec.Workflow.Plan {
			specs = append(specs, must(array.Fill(step.Spec, 0, json.RawMessage(`{"table":"a b"}`))).WithRequires())
		}
		return strings.ReplaceAll(string(must(json.Marshal(specs))), string(must(json.Marshal(command))), "COMMAND")
	}
	want, r := compile("./load $MW_ITEM"), rand.New(rand.NewPCG(1, 2))
	for range 50 {
		if command := withRemarks(r, "./load $MW_ITEM"); compile(command) != want {
			t.Errorf("%s%s", command, cmp.Diff(want, compile(command)))
		}
	}
}

func TestLongRemarksChangeNothingThatCommandsReceive(t *testing.T) {
	t.Parallel()
	const report = `: $MW_ITEM; { echo "$# $-"; cat; env | grep -E '^(MW_(ITEM|FIELD|ARG|INDEX)|p=|TOKEN)' | sort; } | cksum > $MW_RESULT`
	c, commands, r := newRepairCluster(t), []string{report}, rand.New(rand.NewPCG(1, 3))
	for range 15 {
		commands = append(commands, withRemarks(r, report))
	}
	dir := t.TempDir()
	for i, command := range commands {
		commands[i] = strings.Replace(command, "$MW_RESULT", `"`+dir+`/$MW_NAME"`, 1)
	}
	if result := c.wait(c.submit(remarkFile(commands...))); result.Status != task.StatusDone {
		t.Fatalf("the workflow is %s: %s", result.Status, result.Last.Error)
	}
	steps := remarkFile(commands...)["tasks"].(fields)
	delete(steps, "list")
	for name := range maps.Keys(steps) {
		kind, _, _ := strings.Cut(name, " ")
		if got, want := must(os.ReadFile(filepath.Join(dir, name))), must(os.ReadFile(filepath.Join(dir, kind+" 0"))); !slices.Equal(got, want) {
			t.Errorf("%s received something else than the plain command:\n%s", name, steps[name].(fields)["run"])
		}
	}
}
