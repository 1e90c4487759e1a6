package server

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestDecodingLosesNothing(t *testing.T) {
	for _, tt := range []struct {
		to            any
		body, refusal string
	}{
		{new(api.Workflow), `{"tasks":{"a":{"run":"1"},"\u0061":{"run":"2"}}}`, `tasks: "a" is given more than once`},
		{new(api.Workflow), `{"tasks":{"a":{"run":"1"},"A":{"run":"2"}}}`, ""},
		{new(api.Workflow), `{"tasks":{"a":{"run":"echo {}","each-from":[]}}}`, `"each-from" is empty`},
		{new(api.TaskOrBatch), `{"run":"1","Run":"2"}`, `"run" is given more than once`},
		{new(api.TaskOrBatch), `[{"run":"1"},{"run":"1","env":{"A":1,"A":2}}]`, `item 2: env: "A"`},
		{new(api.TaskOrBatch), `{"handler":"h","run":{"a":null,"a":"\ud800"}}`, ""},
		{new(api.TaskOrBatch), `{"run":"echo {}","values":null}`, `"values" is empty`},
		{new(api.TaskOrBatch), `{"run":["rm","{name}"],"values":null}`, `"values" is empty`},
		{new(api.TaskOrBatch), `{"handler":"h","values":null}`, `"values" is empty`},
		{new(api.TaskOrBatch), `{"run":"echo $MW_INDEX","array":null}`, `"array" is empty`},
		{new(api.TaskOrBatch), `{"run":"true","array":[ ]}`, `"array" is empty`},
		{new(api.TaskOrBatch), `{"run":"echo ${HOME}","values":null,"array":null,"name":null,"after":[]}`, ""},
		{new(api.TaskOrBatch), `{"run":"echo {}","values":null,"array":"1-3"}`, ""},
		{new(api.TaskOrBatch), `{"handler":"h","values":[null]}`, ""},
		{new(api.TaskOrBatch), `{"run":"cat","stdin":{"a":1}}`, `stdin: got {"a":1}`},
		{new(api.TaskOrBatch), `{"run":"cat","stdin":{"base64":"AA=="}}`, ""},
		{new(api.TaskOrBatch), `{"run":"true","dir":"/caf\udce9"}`, `dir: \udce9 is not`},
		{new(api.TaskOrBatch), `{"run":"rm caf\udce9"}`, `\udce9 is not`},
		{new(api.TaskOrBatch), `{"run":"rm","values":["caf\udce9"]}`, `\udce9 is not`},
		{new(api.TaskOrBatch), `{"run":"true","name":"\ud83d\ude00 \\ud800"}`, ""},
		{new(task.Spec), `{"argv":["rm",null]}`, "argv: item 2: got null"},
		{new(task.Spec), strings.Repeat(`{"on_failure":`, 20) + "{}" + strings.Repeat("}", 20), "nested more than"},
		{new(api.ElementFilter), `{"select":[]}`, `"select" is empty`},
		{new(api.ElementFilter), `{"positions":null}`, `"positions" is empty`},
		{new(api.ElementFilter), `{"positions":[]}`, ""},
		{new(api.ElementFilter), `{"positions":[[1,2,3]]}`, "got 3 items, want 2"},
		{new(api.Reports), `{"reports":[{"stdout":{"line":1}}]}`, "stdout: got"},
		{new(api.Reports), `{"reports":[{"error":"caf\udce9"}]}`, ""},
	} {
		err := api.DecodeStrict([]byte(tt.body), tt.to)
		if batch, ok := tt.to.(*api.TaskOrBatch); ok && err == nil {
			_, _, err = ParseSpec((*batch)[0])
		}
		if (err == nil) != (tt.refusal == "") || err != nil && !strings.Contains(err.Error(), tt.refusal) {
			t.Errorf("%s: got %v, want %q", tt.body, err, tt.refusal)
		}
	}
}

func TestReportKeepsAnyJSONResult(t *testing.T) {
	for result, want := range map[string]string{
		`"text"`:                         "text",
		`{"base64":"/w=="}`:              "\xff",
		`null`:                           "",
		`{}`:                             `{}`,
		`{"width":640}`:                  `{"width":640}`,
		`{"base64":"/w==","type":"png"}`: `{"base64":"/w==","type":"png"}`,
		`[1234567890123456789,null]`:     `[1234567890123456789,null]`,
	} {
		var r api.JobReport
		if err := api.DecodeStrict([]byte(`{"result":`+result+`}`), &r); err != nil || string(r.Result) != want {
			t.Errorf("%s: got %q, %v, want %q", result, r.Result, err, want)
		}
	}
}

func TestTypeErrorNamesTheStepAndTheField(t *testing.T) {
	for _, tt := range []struct {
		to         any
		body, want string
	}{
		{new(api.Workflow), `{"tasks":{"a":{"description":"x"},"load":{"retries":"2"}}}`, "tasks.load.retries"},
		{new(api.Workflow), `{"tasks":{"load":{"timeout":"soon"}}}`, "tasks.load.timeout"},
		{new(api.Workflow), `{"tasks":{"load":{"env":{"A":[]}}}}`, "tasks.load.env.A"},
		{new(api.Workflow), `{"tasks":{"load":"echo"}}`, "tasks.load"},
		{new(api.Repair), `{"workflow":{"tasks":{"load":{"after":[{}]}}}}`, "workflow.tasks.load.after"},
		{new(api.TaskOrBatch), `[{}, {"at":"noon"}]`, "[1].at"},
	} {
		if err := api.DecodeStrict([]byte(tt.body), tt.to); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want the path %s", tt.body, err, tt.want)
		}
	}
}

func TestParamsAreExpandedInEveryString(t *testing.T) {
	const body = `{"name":"@","params":{"day":"5","other":"x"},"tasks":{
		"a":{"run":["echo","@"],"env":{"A":"@","B":"$day"},"stdin":"@","cpus":"@","array":["1-@"]},
		"b":{"run":{"day":"@"},"handler":"h@","values":["@"]}}}`
	var got, want api.Workflow
	for to, value := range map[*api.Workflow]string{&got: "$(mw.params.day)", &want: "5"} {
		if err := api.DecodeStrict([]byte(strings.ReplaceAll(body, "@", value)), to); err != nil {
			t.Fatal(err)
		}
	}
	if e, err := expandWorkflow(&got); err != nil || fmt.Sprint(e.inserted) != "[day]" {
		t.Errorf("expandWorkflow inserts %v, %v", e.inserted, err)
	}
	gotJSON, _ := json.Marshal(got)
	if wantJSON, _ := json.Marshal(want); string(gotJSON) != string(wantJSON) {
		t.Errorf("got  %s\nwant %s", gotJSON, wantJSON)
	}
}

// A filter that the API drops would make a bulk operation apply to too many tasks.
func TestListQueryCarriesEveryFilter(t *testing.T) {
	var q submit.Query
	for f, v := range reflect.ValueOf(&q).Elem().Fields() {
		switch {
		case !f.IsExported() || f.Name == "MaxBytes": // The server sets the size of a page.
		case f.Name == "Words": // It only narrows the dashboard's own reads.
		case f.Name == "Before":
			v.SetString("task-0000000007")
		case v.Kind() == reflect.String:
			v.SetString(f.Name)
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.CanInt():
			v.SetInt(7)
		case f.Type == reflect.TypeFor[[]string]():
			v.Set(reflect.ValueOf([]string{"failed"}))
		case f.Type == reflect.TypeFor[time.Time]():
			v.Set(reflect.ValueOf(time.Date(2027, 1, 5, 3, f.Index[0], 0, 1, time.UTC)))
		default:
			t.Fatalf("add a value for the field %s", f.Name)
		}
	}
	if got, err := api.NewListQuery(q).Query(); err != nil || !reflect.DeepEqual(got, q) {
		t.Errorf("got %+v, %v, want %+v", got, err, q)
	}
}

func FuzzTaskRequest(f *testing.F) {
	f.Add(`{"run":"echo {a}","values":[{"a":1}],"mem":"8G","backoff":"1s..1d","retries":1,"after":[1,"key=k"]}`)
	f.Add(`[{"run":["a",1,true],"array":"1-9:2%3","need":{"x":2},"key":"k","key-for":0},{"handler":"h","run":null}]`)
	f.Fuzz(func(t *testing.T, body string) {
		var batch api.TaskOrBatch
		if api.DecodeStrict([]byte(body), &batch) != nil {
			return
		}
		for _, r := range batch {
			_, _, _ = ParseDependencies(r, nil)
			if spec, _, err := ParseSpec(r); err == nil && spec.Validate() != nil {
				t.Errorf("accepted the invalid spec %s", spec.Encode())
			}
		}
	})
}
