package submitcmd

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/internal/policy/unversioned"
)

func TestChangedFormsNeedTheVersion(t *testing.T) {
	const (
		day     = "params: {day: 1}\n"
		inherit = "run: ls, inherit-files: true"
	)
	for text, want := range map[string]string{
		"tasks: {a: ls, b: {run: ls, finally: true, after: a}}":                       "write undoes",
		"tasks: {a: {run: ls, finally: true}, b: {run: ls, finally: true, after: a}}": "write undoes",

		"tasks: {a: ls, b: {run: ls, in: 1h, after: a}}":      "end of the dependencies",
		"tasks: {a: {run: ls, in: 1h, after: key=k}}":         "end of the dependencies",
		"tasks: {a: ls, b: {run: ls, in: 1h, finally: true}}": "end of the dependencies",

		day + `tasks: {a: "echo '$(mw.params.day)'"}`:                           "variable day",
		day + `tasks: {a: "#!/usr/bin/env python3\nprint('$(mw.params.day)')"}`: "variable day",
		day + `tasks: {a: {shell: awk, run: "$(mw.params.day)"}}`:               "variable day",
		day + "tasks: {a: ls}\non-failure: echo '$(mw.params.day)'":             "variable day",
		day + `tasks: {a: {run: ls, on-success: "echo '$(mw.params.day)'"}}`:    "variable day",
		`tasks: {a: "echo '$$(mw.params.day)'"}`:                                "both dollar signs",
		day + "tasks: {a: {run: ls, env: {OUT: out/$day}}}":                     "write $(mw.params.day)",
		day + "tasks: {a: [ls, '${day}']}":                                      "write $(mw.params.day)",
		day + "tasks: {a: [jq, --arg, day, $day, .]}":                           "write $(mw.params.day)",
		day + "tasks: {a: {each: [raw/$day], run: ls $MW_ITEM}}":                "write $(mw.params.day)",

		"tasks: {a: {each: [x], run: ./load.sh}}":                         "no item is appended",
		"tasks: {a: {each: [x], run: [./load.sh, -v]}}":                   "no item is appended",
		"tasks: {a: ls, b: {each-from: a, run: ./load.sh}}":               "no item is appended",
		"tasks: {b: {each-from: key=k, run: ./load.sh}}":                  "no item is appended",
		`tasks: {a: {each: [x], run: "cp {} $MW_ITEM.bak"}}`:              "{} stays text",
		`tasks: {a: {array: 1-2, run: "echo $MW_INDEX {#}"}}`:             "{#} stays text",
		`tasks: {a: {each: [x], run: [cp, $(mw.item), "{/.}"]}}`:          "{/.} stays text",
		`tasks: {a: {each: [{t: x}], run: "echo $MW_ITEM '{t}'"}}`:        "{t} stays text",
		`tasks: {a: ls, b: {each-from: a, run: "echo $MW_ITEM {table}"}}`: "{table} stays text",

		`tasks: {a: {each: [x], run: "./load $MW_ITEM", env: {F: "{}"}}}`:        "{} stays text",
		`tasks: {a: {each: [x], run: "./load $MW_ITEM", on-failure: "echo {}"}}`: "{} stays text",

		`tasks: {a: {each: [x], run: [sh, -c, 'echo $MW_ITEM; rm -r "out/$1"', sh]}}`:                         "reads its arguments",
		`tasks: {a: {each: [x], run: "#!/bin/bash\necho $MW_ITEM\nrm -r out/$1"}}`:                            "reads its arguments",
		`tasks: {a: {each: [x], run: [python3, -c, "print(sys.argv[1:], os.getenv('MW_ITEM'))"]}}`:            "reads its arguments",
		`tasks: {a: ls, b: {each-from: a, run: "#!/usr/bin/python3\nload(*sys.argv, os.getenv('MW_ITEM'))"}}`: "reads its arguments",

		"tasks: {a: touch x; echo 1 > $MW_RESULT, b: {run: make, outputs: x}, c: {" + inherit + ", after: [a, b]}}":              "nothing from a",
		"tasks: {a: ./count > $MW_RESULT, b: {run: make, outputs: x}, c: {" + inherit + ", after: [a, b]}}":                      "nothing from a",
		"tasks: {a: make, b: {run: ls, after: a}}\ndefaults: {inherit-files: true}":                                              "nothing from a",
		"tasks: {a: make, b: {run: make, outputs: x}, c: {" + inherit + ", after: [a, b]}}":                                      "nothing from a",
		"tasks: {a: make, b: {run: make, outputs: x}, c: {" + inherit + ", finally: true}}":                                      "nothing from a",
		"tasks: {a: echo > x; echo > $MW_RESULT, b: {run: make, outputs: x}, c: {" + inherit + ", after: [a, b]}}":               "nothing from a",
		"tasks: {a: {run: make, outputs: x}, b: {run: echo, after: a}, c: {run: ls, after: b}}\ndefaults: {inherit-files: true}": "nothing from b",

		"tasks: {a: {run: ls, allow-failure: true}, b: {after: a, run: cat $MW_STEPS/a}}": "result of a is empty",
		`tasks: {a: ls, b: {after-failed: a, run: cat "$MW_STEPS"/*}}`:                    "result of a is empty",
		`tasks: {a: ls, b: {after-failed: a, run: ls, if: steps.a.result == "x"}}`:        "result of a is empty",

		"tasks: {a: {run: ls, if: scheduled == nil}}":     "every run has a scheduled time",
		`tasks: {a: "echo ${MW_SCHEDULED_TIME:-manual}"}`: "every run has a scheduled time",
		`tasks: {a: test -z "$MW_SCHEDULED_TIME"}`:        "every run has a scheduled time",

		"tasks: {a: {run: ls, here: true}}\non-failure: ./alert":            "directory of a step",
		"tasks: {a: {run: ls, dir: /srv}}\non-success: echo >> log":         "directory of a step",
		"tasks: {a: {run: ls, dir: /srv, on-failure: make clean}}":          "directory of a step",
		"tasks: {a: {run: ls, queue: night}}\non-failure: echo":             "queue night",
		"tasks: {a: {run: ls, queue: night, on-failure: echo}}":             "queue night",
		"tasks: {a: {run: ls, secret: URL}}\non-failure: curl $URL":         "list URL",
		"tasks: {a: ls}\ndefaults: {secret: URL}\non-failure: curl $URL":    "list URL",
		"tasks: {a: {run: print(1), shell: python3, on-failure: print(2)}}": "not in python3",
		"secret: DB\ntasks: {a: ls}\non-failure: ./alert":                   "secret of DB is missing",
	} {
		if _, err := workflowOf(t, text); !errors.Is(err, unversioned.ErrUnconfirmed) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want a refusal with %q", text, err, want)
		}
		if _, err := workflowOf(t, "version: 2\n"+text); err != nil {
			t.Errorf("%s: version 2 does not confirm it: %v", text, err)
		}
	}
}

func TestOrdinaryFilesNeedNoVersion(t *testing.T) {
	for _, text := range []string{
		`tasks: {a: "false\necho {} $1", b: {run: [find, ., -exec, rm, "{}", +], after: a}}`,
		"tasks: {a: ls, b: {run: cat $MW_STEPS/a, finally: true, after-any: a}}",
		"tasks: {a: ls, b: ls, c: {run: ls, finally: true, undoes: a, after: b}}",
		"tasks: {a: {run: ls, in: 1h}}",
		"params: {day: 1}\nkey: k-$(mw.params.day)\ntasks: {a: 'echo $day # $(mw.params.day)', b: [echo, $(mw.params.day)]}",
		`tasks: {a: "echo '$(mw.params.other)' > nested.yaml"}`,

		"params: {day: 1}\ntasks: {a: {run: [sh, -c, echo $day], env: {A: $days}}}",
		"params: {day: 1}\ntasks: {a: [jq, --arg, day, $(mw.params.day), 'select(.day == $day)'], b: [flock, lock, -c, load $day]}",

		"tasks: {a: {array: 1-3, run: ./simulate}}",
		"tasks: {a: {each: [x], handler: h}}",
		"tasks: {a: {each: [x], run: ./load.sh, env: {TABLE: $(mw.item)}}}",
		`tasks: {a: {each: [x], run: "grep -E '[0-9]{4}' ${MW_ITEM} | jq {id} # {}"}}`,
		`tasks: {a: ls, b: {each-from: a, run: "awk '{print}' ${HOME}/$MW_ITEM"}}`,
		`tasks: {a: ls, b: {each-from: a, run: "#!/usr/bin/env python3\nprint(f'{x}', {}, os.environ['MW_ITEM'])"}}`,
		"tasks: {a: ls, b: {each-from: a, run: ./load $MW_INDEX}}",
		`tasks: {a: ls, b: {each-from: a, run: 'curl -w "%{http_code}" $MW_ITEM'}}`,
		`tasks: {a: ls, b: {each-from: a, run: [python3, -c, "x = os.getenv('MW_ITEM'); print(f'a {x}')"]}}`,
		`tasks: {a: {each: [x], run: [sh, -c, 'rm -r "out/$1"', sh, $(mw.item)]}}`,
		`tasks: {a: {each: [x], run: "#!/bin/sh\nset -- $MW_ITEM\necho $1"}}`,
		`tasks: {a: {each: [x], run: 'find "$MW_ITEM" -exec rm {} +'}}`,

		"tasks: {a: seq 3 | wc -l > $MW_RESULT, b: {run: make, outputs: x}, c: {run: ls, inherit-files: true, after: [a, b]}}",
		"tasks: {a: echo ready, b: {run: make, outputs: x}, c: {run: ls, after: [a, b]}}\ndefaults: {inherit-files: true}",
		"tasks: {a: {run: ls, allow-failure: true}, b: ls, c: {after: [a, b], run: cat $MW_STEPS/b}}",
		`tasks: {a: {run: "echo ${MW_SCHEDULED_TIME%T*}", if: scheduled.weekday == "Monday"}}`,

		"defaults: {here: true, queue: night, secret: DB}\ntasks: {a: {run: ls, on-success: ./publish}}\non-failure: ./alert",
		"tasks: {a: {run: ls, here: true}}\non-failure: echo failed | mail root",
		"tasks: {a: {run: ls, shell: sh, secret: URL, on-failure: curl $URL}}",
		"optional-secret: URL\ntasks: {a: ls}\non-failure: ./alert",
		"secret: URL\ntasks: {a: ls}\non-failure: curl $URL",
	} {
		plain, err := workflowOf(t, text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if diff := cmp.Diff(must(workflowOf(t, "version: 2\n"+text)).spec, plain.spec); diff != "" {
			t.Errorf("%s: the version changes the workflow: %s", text, diff)
		}
	}
}
