package task_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestEditApply(t *testing.T) {
	created := time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)
	for _, c := range []struct{ spec, edit, want string }{
		{`echo hi`, `{"priority":5}`, `{"priority":5,"shell":"echo hi"}`},
		{`{"shell":"x","priority":5,"future":1}`, `{"priority":0}`, `{"future":1,"shell":"x"}`},
		{`{"shell":"x"}`, `{"queue":"q"}`, `{"queue":"q","requires":["queue"],"shell":"x"}`},
		{`{"shell":"x","needs":{"a":1},"on":{"b":"c"}}`, `{"without":["a","b"]}`, `{"shell":"x"}`},
		{`{"shell":"x","delay":3600,"expire":60}`, `{"delay":0}`, `{"at":"2027-01-05T03:01:00Z","expire":3600,"requires":["expire","at"],"shell":"x"}`},
		{`{"shell":"x","expire":60}`, `{"delay":1}`, `before the new start time`},
		{`{"shell":"x","needs":{"a:1":1}}`, `{"needs":{"a:2":1}}`, `only one limit per key`},
		{`{"workflow":{}}`, `{"priority":1}`, `only the start time of a workflow`},
		{`{"control":"start"}`, `{"priority":1}`, `control request`},
	} {
		var e task.Edit
		if err := json.Unmarshal([]byte(c.edit), &e); err != nil || e.Validate() != nil {
			t.Fatalf("%s: %v, %v", c.edit, err, e.Validate())
		}
		data, err := e.Resolve(created.Add(time.Minute)).Apply([]byte(c.spec), created, 0, "task-0000000009")
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s with %s: %v, want %s", c.spec, c.edit, err, c.want)
			}
			continue
		}
		var fields map[string]any
		_ = json.Unmarshal(data, &fields)
		delete(fields, "edited")
		if got, _ := json.Marshal(fields); string(got) != c.want {
			t.Errorf("%s with %s: got %s, want %s", c.spec, c.edit, got, c.want)
		}
		if task.DigestSpec(data) != task.DigestSpec([]byte(c.spec)) {
			t.Errorf("%s with %s: the digest has changed", c.spec, c.edit)
		}
	}
}

func TestEditedStartReplacesOnlyThePendingBackoff(t *testing.T) {
	now := time.Now()
	data, _ := task.Edit{At: now}.Apply([]byte("x"), now, 2, "task-0000000008")
	data, _ = task.Edit{At: now}.Apply(data, now, 3, "task-0000000008") // a new master repeats the request
	data, _ = task.Edit{Priority: new(1)}.Apply(data, now, 3, "task-0000000009")
	if s, err := task.ParseSpec(data); err != nil || !s.OverridesBackoff(2) || s.OverridesBackoff(3) || s.Again("task-0000000007").OverridesBackoff(1) {
		t.Errorf("the spec is %s (%v)", data, err)
	}
}

func FuzzEdit(f *testing.F) {
	f.Add(`{"shell":"x","expire":60,"needs":{"mem":5}}`, `{"delay":5,"needs":{"mem":0},"without":["a"]}`)
	f.Fuzz(func(t *testing.T, spec, edit string) {
		var e task.Edit
		if json.Unmarshal([]byte(edit), &e) != nil || e.Validate() != nil {
			return
		}
		now := time.Unix(1_800_000_000, 0)
		if data, err := e.Resolve(now).Apply([]byte(spec), now, 0, "task-0000000009"); err == nil {
			if _, err := task.ParseSpec(data); err != nil {
				t.Errorf("%s: %v", data, err)
			}
		}
	})
}
