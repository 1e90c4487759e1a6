package workflow

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

// prepareFanOut prepares a workflow with one fan-out. The items are a JSON array, "array", or "from" and a format. The
// command is a script, a JSON array of words, "handler" and its argument, or "env" or "stdin" and its value.
func prepareFanOut(t *testing.T, items, command string) (task.Spec, error) {
	t.Helper()
	step := task.Step{Name: "load", Spec: task.Spec{Version: 2}}
	if payload, isHandler := strings.CutPrefix(command, "handler "); isHandler {
		step.Spec.Handler, step.Spec.Payload = "load", json.RawMessage(payload)
		if strings.Contains(payload, "$(mw.item") {
			step.Spec.ItemIn = []string{"run"}
		}
	} else if value, isEnv := strings.CutPrefix(command, "env "); isEnv {
		step.Spec.Shell, step.Spec.Env = "./load", map[string]string{"F": value}
	} else if value, isStdin := strings.CutPrefix(command, "stdin "); isStdin {
		step.Spec.Shell, step.Spec.Stdin = "./load", task.Stdin(value)
	} else if json.Unmarshal([]byte(command), &step.Spec.Argv) != nil {
		step.Spec.Shell = command
	} else if strings.Contains(command, "$(mw.item") {
		step.Spec.ItemIn = []string{"run.1"}
	}
	if format, isFrom := strings.CutPrefix(items, "from"); isFrom {
		step.After, step.Spec.ItemFormat = []task.StepAfter{{Each: task.EachItem}}, strings.TrimSpace(format)
	} else if items == "array" {
		step.Spec.Array = &task.Array{First: 1, Count: 3}
	} else {
		values, err := jsonItems([]byte(items))
		if err != nil {
			t.Fatal(err)
		}
		shape, blocks, err := Pack(values)
		if err != nil {
			t.Fatal(err)
		}
		step.Spec.Array, step.Values = &shape, blocks
	}
	source := task.Step{Name: "list", Spec: task.Spec{Version: 2, Shell: "ls > $MW_RESULT"}}
	return PrepareVersion2(task.Spec{Version: 2, Workflow: &task.Workflow{Plan: []task.Step{source, step}}}, HookDefaults{})
}

const textItems, tables = `["a","b"]`, `[{"table":"a","first name":"x"},{"table":"b","first name":"y","since":1}]`

func TestFanOutWithoutItsItemIsRefused(t *testing.T) {
	refused := []string{
		`echo {}`, `echo '{}'`, `cp "in/{}" {.}.bak`, `x={/}; load $x`, `load > {#}.log`, `load {%}`, `load {//}`, `load {1}`, `load {2/.}`,
		`load {table}`, `psql -c "copy {table}"`, `python3 train.py --lr "{lr}"`, `echo {{item}}`, `{} --help`, `echo "$(basename {})"`,
		`echo {}@example.com`, `grep -c x {}`, `find {} -exec rm {} +`, `echo {} | xargs -I{} ls {}`, `for f in {}/*; do :; done`,
		"cat <<'END'\n{}\nEND", "# reads $MW_ITEM\necho {}", `echo '$(mw.item)'`, "#!/bin/sh\necho {}", `mw submit --detach true; echo {}`,
		`echo $1`, `load "$@"`, `load ${1:-x}`, `for x; do load $x; done`, `f() { :; }; f "$1"`, `awk "{print $1}" f`,
		"set -euo pipefail\necho $1", `sh -c 'echo $1'`,
		`["echo","{}"]`, `["cp","in/{/}","out"]`, `["python3","train.py","{seed}"]`, `["echo","$1"]`, `["bash","-ec","load \"$1\"","_"]`,
		`["sh","-c","echo {}"]`, `["sh","-c","echo $1","_","{}"]`, `["echo","$MW_ITEM"]`, `["cp","in/${MW_ITEM}.csv","out"]`,
		`handler "{}"`, `handler {"path":"in/{table}"}`, `handler ["$1"]`, `handler {"t":"$MW_ITEM"}`,
		"#!/usr/bin/env node\nload(process.argv[2])",
		`env {}`, `env out/$MW_ITEM`, `env {{ item }}`, `stdin load {}`, `echo {{ item }}`, `echo "{{ item }}"`, `["echo","{{ item }}"]`,
		`["printf","%s","select * from $MW_ITEM"]`, `["psql","-c","select * from $MW_ITEM"]`, `["python3","-c","print('a $MW_ITEM')"]`,
		`echo 'out/$MW_ITEM'`, `./load > 'out/${MW_ITEM}.csv'`, `echo "\$MW_ITEM"`, `f='$MW_ITEM'; ./load "$f"`, `echo '$MW_ITEM $MW_ITEM_JSON'`,
		`psql -c 'select * from $MW_ITEM'`, `curl -d '{"t": "$MW_ITEM"}' x`, "psql <<'END'\nselect * from $MW_ITEM\nEND",
		"#!/bin/sh\n# reads $MW_ITEM\n./load '$MW_ITEM'", `echo 'out/$MW_FIELD_table'`,
	}
	accepted := []string{
		`./load`, `./load | awk '{print $1}'`, `./load | awk '{print}'`, `f() { echo $1 "$@"; }; f x`, `set -- a b; echo $1`,
		`echo ${HOME} "${x}" '${y}' ${z:-{}}`, `echo {a,b} {1..3}`, `{ ./load; } > log`, `./load # {} $1`, `./load; echo { } \{\} '{''}'`,
		`./load | grep -E '[0-9]{4}|x{9}'`, `./load | jq '{name}'`, `./load | sed 's/\(a\)/$1/'`, `python3 -c 'x = 1; print(f"{x}")'`,
		`./load; find . -exec rm {} +`, `ls | xargs -I{} ./load {}`, `ls | xargs -n 1 sh -c 'load $1' _`, `ls | parallel gzip {}`,
		`sh -c 'load $1' _ x`, `git show HEAD@{1} v1^{}`, `curl -w '%{http_code}' x`, `docker ps -f '{{.ID}}{{end}}'`, `exec {fd}> lock`,
		`find "$MW_ITEM" -exec rm {} +`, `echo '{}' > "$MW_ITEM.json"`, `echo $1 $MW_ITEM_JSON`,
		`["./load"]`, `["awk","{print $1}","f"]`, `["timeout","5","awk","{print $1}"]`, `["find",".","-exec","rm","{}","+"]`,
		`["echo","$(mw.item)","{}"]`, `["sh","-c","echo {} $MW_ITEM"]`, `["sh","-c","echo $1","_","x"]`, `["ssh","h","echo $MW_ITEM"]`,
		`handler {"format":"{}","t":"$(mw.item)"}`, `handler {"price":"costs $1"}`,
		"#!/usr/bin/env python3\nd = {}\nprint(f'{d}')", "#!/usr/bin/awk -f\n{ print $1 }",
		`env {time} {message}`, `stdin {"a": 1}`, `echo "{ item }" '{{ end }}'`, `["su","db","-c","load $MW_ITEM"]`,
		`["flock","lock","-c","load $MW_ITEM"]`, `["env","A=1","bash","-c","load $MW_ITEM"]`, `["python3","-c","os.system('load $MW_ITEM')"]`,
		`sh -c 'load $MW_ITEM'`, `ssh h 'load $MW_ITEM'`, `timeout 5 bash -ec 'load $MW_ITEM'`, `"$SHELL" -c 'load $MW_ITEM'`,
		`trap 'rm -r $MW_ITEM' EXIT`, `c='load $MW_ITEM'; eval "$c"`, `echo 'out/$MW_ITEM' | envsubst`, `echo 'load $MW_ITEM' | sh`,
		"cat > s <<'END'\nload $MW_ITEM\nEND\nchmod +x s; ./s", `. ./lib.sh; retry 'load $MW_ITEM'`, "cat <<END\n'$MW_ITEM'\nEND",
		`echo 'reading $MW_ITEM'; load "$MW_ITEM"`, `load "$MW_ITEM_JSON"; echo 'not $MW_ITEM'`, `psql -c "select '$MW_ITEM'"`,
		`python3 -c 'os.system("load $MW_ITEM")'`, `perl -e 'print $ENV{MW_ITEM}'`, `echo '$MW_ITEM:'; printenv MW_ITEM`,
	}
	for _, items := range []string{textItems, tables, "array", "from"} {
		for _, command := range refused {
			if _, err := prepareFanOut(t, items, command); err == nil || !strings.Contains(err.Error(), "does not stand for the item") {
				t.Errorf("%s over %s: got %v, want a refusal", command, items, err)
			}
		}
		for _, command := range accepted {
			if _, err := prepareFanOut(t, items, command); err != nil {
				t.Errorf("%s over %s: %v", command, items, err)
			}
		}
	}
}

func TestItemsDecideAboutRefusals(t *testing.T) {
	const lookalike, missing, text = "does not stand for the item", "has no such field", "is a line of text"
	for _, tt := range []struct{ items, command, want string }{
		{tables, `grep '{table}' f`, lookalike},
		{tables, `echo "{first name}"`, lookalike},
		{"from json", `python3 -c 'load("{table}")'`, lookalike},
		{textItems, `load {} > $MW_INDEX.log`, lookalike},
		{"array", `echo '{}' > $MW_INDEX.json`, ""},
		{textItems, `handler {"table":{}}`, lookalike},
		{"array", `handler {"options":{}}`, ""},
		{tables, `env {table}`, lookalike},

		{tables, `load $MW_FIELD_table $MW_FIELD_first_name`, ""},
		{tables, `load $MW_FIELD_since`, missing},
		{tables, `rm -r "stage/${MW_FIELD_since%.csv}"`, missing},
		{tables, `load ${MW_FIELD_since:?}`, missing},
		{tables, `echo $((MW_FIELD_since + 1))`, missing},
		{tables, `echo ${MW_FIELD_since:-all}; rm -r stage/$MW_FIELD_since`, missing},
		{tables, `sh -c 'load $MW_FIELD_since'`, missing},
		{tables, "cat <<END\n$MW_FIELD_since\nEND", missing},
		{tables, "#!/bin/sh\nsort -n $MW_FIELD_since", missing},
		{tables, `["sh","-c","load $MW_FIELD_since"]`, missing},
		{tables, `["load","$(mw.item.since)"]`, missing},
		{tables, `handler "$(mw.item.since)"`, missing},
		{textItems, `load $MW_FIELD_table`, missing},
		{"array", `load $MW_FIELD_table`, missing},
		{"from", `load $MW_FIELD_table`, text},
		{"from lines", `["load","$(mw.item.table)"]`, text},
		{"from", `load ${MW_FIELD_mode:-delta}`, text},
		{"from", "#!/usr/bin/env python3\nprint(os.environ.get('MW_FIELD_t'))", text},
		{"from", `load $MW_ITEM # not $MW_FIELD_table`, ""},
		{"from", `echo $MW_ITEM 'has no ${MW_FIELD_table}'`, ""},
		{"from jsonl", `load $MW_FIELD_table`, ""},

		{tables, `load "${MW_FIELD_since:-}" ${MW_FIELD_since-x}`, ""},
		{tables, `load ${MW_FIELD_since:+--since "$MW_FIELD_since"}`, ""},
		{tables, `if [ -n "$MW_FIELD_since" ]; then load $MW_FIELD_since; fi`, ""},
		{tables, `if [[ ${MW_FIELD_since:-} != "" ]]; then load $MW_FIELD_since; fi`, ""},
		{tables, `[[ ! -v MW_FIELD_since ]] || load $MW_FIELD_since`, ""},
		{tables, `: "${MW_FIELD_since:=0}"; load $MW_FIELD_since`, ""},
		{tables, `echo 'set $MW_FIELD_since' \$MW_FIELD_since $MW_ITEM # $MW_FIELD_since`, ""},
		{tables, "mw submit --file - <<'END'\nrun: echo $MW_FIELD_inner\nEND", ""},
		{tables, `echo ${!MW_FIELD_*}`, ""},
		{tables, "#!/usr/bin/env perl\nmy $MW_FIELD_since;", ""},
	} {
		_, err := prepareFanOut(t, tt.items, tt.command)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s over %s: got %v, want %q", tt.command, tt.items, err, tt.want)
		}
	}
}

func TestDefaultFormatHasTheDigestOfLines(t *testing.T) {
	digests := func(items string) (digests [2]string) {
		spec, err := prepareFanOut(t, items, "./load")
		if err != nil {
			t.Fatal(err)
		}
		created := StepSpec("task-0000000000", spec, spec.Workflow.Plan[1], func(int) task.ID { return "task-0000000001" })
		return [2]string{task.DigestSpec(spec.Encode()), task.DigestSpec(created.Encode())}
	}
	if none, lines, other := digests("from"), digests("from lines"), digests("from json"); none != lines || none == other {
		t.Errorf("the digests are %v without a format, %v for lines and %v for json", none, lines, other)
	}
}

func TestOnlyAStoredStepRunsWithDifferentLaterFields(t *testing.T) {
	const result = `[{"table":"a","full":true},{"table":"b","since":1}]`
	if _, err := ItemsFor(task.Spec{Shell: "load {}"}, []byte(result)); err == nil {
		t.Error("a task receives different fields in one position")
	}
	if _, err := ItemsFor(task.Spec{Shell: "load {}", StepOf: "task-0000000000"}, []byte(result)); err != nil {
		t.Errorf("a step of version 1: %v", err)
	}
}
