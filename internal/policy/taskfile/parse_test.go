package taskfile

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/text/encoding/unicode"
)

// format is a test Format with one field of each Kind.
var format = Format{
	Fields: []Field{
		{Name: "name"}, {Name: "dir", Unless: []string{"here"}}, {Name: "here", Kind: Switch, Unless: []string{"dir"}},
		{Name: "retries", Kind: Number}, {Name: "backoff", With: "retries"}, {Name: "timeout", Kind: Duration},
		{Name: "retry-on", Kind: List}, {Name: "env", Kind: Pairs}, {Name: "after", Kind: Tasks}, {Name: "after-any", Kind: Tasks},
		{Name: "handler", Calls: true},
	},
	Nearest: func(word string, names []string) string {
		i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, word[:min(2, len(word))]) })
		return append(names, "")[max(i, -i*len(names))]
	},
}

const pipeline = `defaults: {retries: 2, env: {MODE: fast, LANG: C}}
tasks:
  fetch: ./fetch.sh "a b"
  convert:
    run: [./convert.sh, "{}"]
    timeout: 1.50
    env:
      MODE: NO
      HOME:
    after: fetch
  report:
    run: |
      cat *.txt
      rm *.txt
    after: [fetch, convert, 41]
    after-any: key=a,b
`

func TestParseTasksAndDependencies(t *testing.T) {
	got, err := format.Parse([]byte(pipeline))
	if err != nil {
		t.Fatal(err)
	}
	retries, env := Value{Field: "retries", Texts: []string{"2"}}, Value{Field: "env", Texts: []string{"MODE=fast", "LANG=C"}}
	want := &File{Tasks: []Task{
		{Name: "fetch", Shell: `./fetch.sh "a b"`, Values: []Value{retries, env}},
		{
			Name: "convert", Argv: []string{"./convert.sh", "{}"},
			Values: []Value{retries, {Field: "timeout", Texts: []string{"1.50"}}, {Field: "env", Texts: []string{"LANG=C", "MODE=NO", "HOME"}}},
			After:  []Link{{Field: "after", Task: 0}},
		},
		{
			Name: "report", Shell: "cat *.txt\nrm *.txt\n",
			Values: []Value{retries, env, {Field: "after", Texts: []string{"41"}}, {Field: "after-any", Texts: []string{"key=a,b"}}},
			After:  []Link{{Field: "after", Task: 0}, {Field: "after", Task: 1}},
		},
	}}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreTypes(Place{})); diff != "" {
		t.Error(diff)
	}
	if at := got.Tasks[1].Values[1].At; at != (Place{6, 14}) {
		t.Errorf("timeout of convert is at %v", at)
	}
}

func TestEncodingsAreEquivalent(t *testing.T) {
	want, err := format.Parse([]byte(pipeline))
	if err != nil {
		t.Fatal(err)
	}
	utf16 := func(order unicode.Endianness, bom unicode.BOMPolicy) string {
		text, err := unicode.UTF16(order, bom).NewEncoder().String(pipeline)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for name, text := range map[string]string{
		"byte-order mark": "\ufeff" + pipeline, "CRLF": strings.ReplaceAll(pipeline, "\n", "\r\n"),
		"UTF-16": utf16(unicode.LittleEndian, unicode.UseBOM), "UTF-16 without a mark": utf16(unicode.BigEndian, unicode.IgnoreBOM),
		"no line end at the end": strings.TrimSuffix(pipeline, "\n"), "spaces at line ends": strings.ReplaceAll(pipeline, ":\n", ":  \n"),
		"begin and end of a document": "# tasks\n---\n" + pipeline + "...\n", "four spaces": strings.ReplaceAll(pipeline, "  ", "    "),
		"JSON": `{"defaults": {"retries": 2, "env": {"MODE": "fast", "LANG": "C"}},
	"tasks": {
		"fetch": "./fetch.sh \"a b\"",
		"convert": {"run": ["./convert.sh", "{}"], "timeout": 1.50, "env": {"MODE": "NO", "HOME": null}, "after": "fetch"},
		"report": {"run": "cat *.txt\nrm *.txt\n", "after": ["fetch", "convert", 41], "after-any": "key=a,b"}}}`,
		"anchors": strings.Replace(pipeline, "run: [", "<<: {backoff: 1s, timeout: 9}\n    run: &c [", 1),
	} {
		got, err := format.Parse([]byte(text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if name == "anchors" { // Only the "anchors" file sets backoff, so remove that field before comparing.
			got.Tasks[1].Values = slices.DeleteFunc(got.Tasks[1].Values, func(v Value) bool { return v.Field == "backoff" })
		}
		if diff := cmp.Diff(want, got, cmpopts.IgnoreTypes(Place{})); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestParseJSONEscapes(t *testing.T) {
	got, err := format.Parse([]byte(`{"tasks": {"a": "\ud83d\uDE00 \u00fc \/ \\ud83d\ude00"}}`))
	if want := `😀 ü / \ud83d` + "\ufffd"; err != nil || got.Tasks[0].Shell != want {
		t.Errorf("%+v, %v, want %s", got, err, want)
	}
}

func TestHandlerPayloadIsJSON(t *testing.T) {
	got, err := format.Parse([]byte(`
defaults: {handler: resize}
tasks:
  a: {run: {width: 1.50, on: [yes, true, ~, 0x10, .5], when: 2027-01-05, "quoted": "1"}}
  b: {retries: 1}`))
	if err != nil {
		t.Fatal(err)
	}
	want := `{"width":1.50,"on":["yes",true,null,16,0.5],"when":"2027-01-05","quoted":"1"}`
	if a, b := got.Tasks[0].Payload, got.Tasks[1].Payload; string(a) != want || b != nil {
		t.Errorf("got %s and %s, want %s and none", a, b, want)
	}
}

func TestTaskFieldsOverrideDefaults(t *testing.T) {
	got, err := format.Parse([]byte(`
defaults: {run: make, here: true, backoff: 5s}
tasks: {a: {dir: /x}, b: {retries: 1}, c: {run: [make, c], here: no}}`))
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for _, task := range got.Tasks {
		fmt.Fprint(&text, task.Name, " ", task.Shell, task.Argv)
		for _, v := range task.Values {
			fmt.Fprint(&text, " ", v.Field, v.Texts)
		}
		text.WriteString("\n")
	}
	if want := "a make[] dir[/x]\nb make[] here[true] retries[1] backoff[5s]\nc [make c] here[false]\n"; text.String() != want {
		t.Errorf("got\n%swant\n%s", text.String(), want)
	}
}

func TestEmptyListRemovesADefault(t *testing.T) {
	const text = `defaults: {retries: 1, retry-on: [75], env: {A: b}, after: []}
tasks:
  a: {run: x, retry-on: [], env: []}
`
	got, err := format.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	want := []Value{{Field: "retries", Texts: []string{"1"}}}
	if diff := cmp.Diff(want, got.Tasks[0].Values, cmpopts.IgnoreTypes(Place{})); diff != "" {
		t.Error(diff)
	}

	withItems := Format{Fields: []Field{{Name: "each", Kind: List, Items: true}}}
	if _, err := withItems.Parse([]byte("tasks: {a: {run: x, each: []}}")); err == nil || !strings.Contains(err.Error(), "is empty") {
		t.Errorf("got %v, want an error for the empty list", err)
	}
}

func TestErrorsIncludePosition(t *testing.T) {
	bomb := "tasks:\n  a0: &a0 {run: x, env: {A: b}}\n"
	for i := range 9 {
		bomb += fmt.Sprintf("  a%d: &a%[1]d {<<: [%s]}\n", i+1, strings.Repeat(fmt.Sprintf("*a%d, ", i), 99))
	}
	for _, tt := range []struct{ file, want string }{
		{"", "the file is empty"},
		{"# tasks\n", "the file is empty"},
		{"make test", "1:1: the file must be a map of names to values"},
		{"defaults: {retries: 1}", "1:1: the file has no tasks"},
		{"tasks:", "1:7: tasks must be a map"},
		{"tasks: {}", "1:8: the file has no tasks"},
		{"job: 1", `1:1: there is no field "job" here; a file has`},
		{"tasks:\n  a: {run: x, retires: 3}", `2:15: there is no field "retires": did you mean retries?`},
		{"tasks:\n  a: x\n  b: {run: x, needs: a}", `3:15: there is no field "needs": did you mean after?`},
		{"tasks:\n  a: {run: x, zzz: a}", `2:15: there is no field "zzz"`},
		{"tasks:\n  fetch: x\n  b:\n    run: x\n    after: [fecth]", `5:12: after of b: there is no task "fecth" in this file: did you mean fetch?`},
		{"tasks:\n  a: x\n  a: y", "3:3: a is defined twice, first in line 2"},
		{"tasks:\n  a: {run: x, name: a, name: b}", "2:24: name is defined twice"},
		{"tasks:\n  a: {run: x, env: [A=1, A=2]}", "2:20: env has A twice"},
		{"tasks:\n  a: {run: x, after: c}\n  b: {run: x, after: a}\n  c: {run: x, after-any: b}\n  d: {run: x, after: c}", "3:22: dependency cycle: a after c after b after a, so none of these tasks could ever start"},
		{"tasks: {a: {run: x, after: a}}", "1:28: dependency cycle: a comes after itself, so"},
		{"tasks: {a: {here: true}}", "1:9: a has no command: add a run field"},
		{"tasks: {a: }", "1:12: the command of a has no value"},
		{"tasks: {a: ' '}", "1:12: the command of a is empty"},
		{"tasks: {a: {run: {x: y}}}", "1:18: the command of a must be a string"},
		{"tasks: {a: {run: x, here: 1}}", `1:27: here is "1", want true or false`},
		{"tasks: {a: {run: x, name: }}", "1:27: name has no value"},
		{"tasks: {a: {run: x, name: [a]}}", "1:27: name must be a string"},
		{"tasks: {42: x}", `1:9: invalid task name "42": as a dependency, it would refer to a task that was submitted earlier`},
		{"tasks: {'a,b': x}", `1:9: invalid task name "a,b"`},
		{"tasks:\n\ta: x", "2:1: the line is indented with a tab: YAML requires spaces"},
		{"tasks:\n  a: {run: x", "did not find expected ',' or '}'"},
		{"```yaml\ntasks: {a: x}\n```", "1:1: the line is a Markdown code fence"},
		{"tasks:\n  a:\u00a0x", "2:3: tasks has a no-break space"},
		{"tasks:\n  a: x\n  b:\u00a0x\n  c: x", "the line has a no-break space"},
		{"tasks:\n  fetch: x\n  b: {run: x, after: FETCH}", "did you mean fetch?"},
		{"defaults: x\ntasks: {a: x}", "1:11: defaults must be a map"},
		{"tasks: {a: x}\n---\ntasks: {a: x}", "a second YAML document"},
		{"tasks:\n  M\xfcller: x", "2: the line is not UTF-8"},
		{"PK\x03\x04", "the file is compressed"},
		{"tasks: &t\n  <<: *t", "merged maps are nested too deeply"},
		{"version: 1\ntasks: {a: x}", "1:10: version 1 was removed: convert the workflow with the table in docs/operations/upgrades/1.7.md"},
		{"version: 3\ntasks: {a: x}", "reads only version 2"},
		{"tasks: {a: {script: x}}", `1:13: a step has no field "script"`},
		{"version: 2\ndefaults: {script: x}\ntasks: {a: x}", "upgrades/1.7.md"},
		{"schedule: {zone: UTC}\ntasks: {a: x}", "1:11: schedule has no cron"},
		{"schedule: {cron: '@daily', zon: UTC}\ntasks: {a: x}", "did you mean zone?"},
		{"schedule: {cron: 0 2,14 * * *}\ntasks: {a: x}", "write the expression in quotes"},
		{"schedule: {cron: */5 * * * *}\ntasks: {a: x}", "1: YAML cannot read a value that starts with * or @"},
		{"tasks: {a: {run: x, after: schedule=b}}", "only the whole workflow can wait for a schedule"},
		{"after: {schedule: a, timeout: 1h}\ntasks: {a: x}", "add the field wait-timeout"},
		{"after: ingest\ntasks: {a: x}", "want schedule=NAME"},
		{"after: schedule=a/b\ntasks: {a: x}", "invalid schedule name"},
		{bomb, "the file is too large once its aliases are expanded"},
	} {
		_, err := format.Parse([]byte(tt.file))
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%.60q: %v, want %s", tt.file, err, tt.want)
		}
	}
}

func TestSchemaHasEveryField(t *testing.T) {
	var schema struct {
		Definitions struct {
			Fields struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal(format.Schema(), &schema); err != nil {
		t.Fatal(err)
	}
	for _, name := range format.names() {
		if schema.Definitions.Fields.Properties[name] == nil {
			t.Errorf("no %s", name)
		}
	}
}

// FuzzParse checks that every file that parses survives a round trip through Encode.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{pipeline, `tasks: {"<<": {run: "~", name: "", dir: !!binary /w==}}`, "tasks: {a: {handler: h, run: {x: [1.5, 0x1F, ~, '\\e<', {}]}}, b: {handler: h}}", "key: 'yes'\ntasks: {a: ['', null]}", "tasks:\n  a: &a {run: x}\n  b: {<<: *a, env: {A: , '': b}}"} {
		f.Add([]byte(seed))
	}
	f.Add([]byte("version: 2\nschedule: {cron: '* * * * *', jitter: 5}\nafter: [schedule=a, schedule=b]\nwait-timeout: 1h\ntasks: {a: x}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		file, err := format.Parse(data)
		if err != nil {
			return
		}
		text, err := format.Encode(file)
		if err != nil {
			t.Fatalf("%+v: %v", file, err)
		}
		again, err := format.Parse(text)
		if err != nil {
			t.Fatalf("%+v\n%s%v", file, text, err)
		}
		for _, all := range []*File{file, again} { // normalize the key order of payloads
			for i := range all.Tasks {
				var value any
				if data := all.Tasks[i].Payload; data != nil && json.Unmarshal(data, &value) == nil {
					all.Tasks[i].Payload, _ = json.Marshal(value)
				}
			}
		}
		sortLinks := cmpopts.SortSlices(func(a, b Link) bool { return a.Field+fmt.Sprint(a.Task) < b.Field+fmt.Sprint(b.Task) })
		if diff := cmp.Diff(file, again, cmpopts.IgnoreTypes(Place{}), sortLinks, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("%s%s", text, diff)
		}
	})
}
