package fieldsize_test

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/mwqueue/mw/task"
)

// A place is a text in a record. Its set function stores a text there, in a zero record.
type place struct {
	field string
	isKey bool // of a map
	set   func(record reflect.Value, text string)
}

// placesIn returns all texts in a type. It visits each struct once.
func placesIn(t reflect.Type, field string, seen map[reflect.Type]bool) (places []place) {
	nested := func(t reflect.Type, field string, enter func(reflect.Value) reflect.Value) {
		for _, p := range placesIn(t, field, seen) {
			places = append(places, place{p.field, p.isKey, func(v reflect.Value, text string) { p.set(enter(v), text) }})
		}
	}
	switch {
	case t.Kind() == reflect.String, t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return []place{{field, false, func(v reflect.Value, text string) { v.Set(reflect.ValueOf(text).Convert(t)) }}}
	case t.Kind() == reflect.Pointer:
		nested(t.Elem(), field, func(v reflect.Value) reflect.Value { v.Set(reflect.New(t.Elem())); return v.Elem() })
	case t.Kind() == reflect.Slice:
		nested(t.Elem(), field, func(v reflect.Value) reflect.Value { v.Set(reflect.MakeSlice(t, 2, 2)); return v.Index(1) })
	case t.Kind() == reflect.Map:
		put := func(v reflect.Value, key string, value reflect.Value) {
			v.Set(reflect.MakeMap(t))
			v.SetMapIndex(reflect.ValueOf(key).Convert(t.Key()), value)
		}
		places = append(places, place{field, true, func(v reflect.Value, text string) { put(v, text, reflect.Zero(t.Elem())) }})
		for _, p := range placesIn(t.Elem(), field, seen) {
			places = append(places, place{p.field, p.isKey, func(v reflect.Value, text string) {
				value := reflect.New(t.Elem()).Elem()
				p.set(value, text)
				put(v, "k", value)
			}})
		}
	case t.Kind() == reflect.Struct && !seen[t]:
		seen[t] = true
		for f := range t.Fields() {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); f.IsExported() {
				nested(f.Type, t.Name()+"."+name, func(v reflect.Value) reflect.Value { return v.FieldByIndex(f.Index) })
			}
		}
	}
	return places
}

// contentFields are the only fields without a limit of their own.
const contentFields = "Spec.shell Spec.argv Spec.payload Spec.stdin Spec.run_with Spec.behind Spec.if Spec.env Workflow.params Step.values"

// checkEveryText checks each text of T at its limit and beyond it, and returns the fields.
func checkEveryText[T any](t *testing.T) (fields []string) {
	for _, p := range placesIn(reflect.TypeFor[T](), "", make(map[reflect.Type]bool)) {
		fields = append(fields, p.field)
		check := func(size int) error {
			record := new(T)
			p.set(reflect.ValueOf(record).Elem(), strings.Repeat("x", size))
			return fieldsize.Check(record)
		}
		limit, keyLimit, _ := fieldsize.LimitsOf(p.field)
		if p.isKey {
			limit = keyLimit
		}
		if limit == 0 {
			if p.isKey || !slices.Contains(strings.Fields(contentFields), p.field) {
				t.Errorf("%s has no limit; add it to the table", p.field)
			}
			limit = 400_000
		} else {
			_, name, _ := strings.Cut(p.field, ".")
			text := fmt.Sprint(check(400_000))
			if len(text) > 300 || !strings.Contains(text, name) || !strings.Contains(text, fmt.Sprintf("400000 bytes, but at most %d ", limit)) {
				t.Errorf("%s with 400 kB: %.400s", p.field, text)
			}
			if check(limit+1) == nil {
				t.Errorf("%s accepts %d bytes", p.field, limit+1)
			}
		}
		if err := check(limit); err != nil {
			t.Errorf("%s at its limit: %v", p.field, err)
		}
	}
	return fields
}

func TestEveryTextHasALimit(t *testing.T) {
	fields := slices.Concat(
		checkEveryText[task.Spec](t), checkEveryText[task.Edit](t), checkEveryText[fieldsize.Worker](t),
		checkEveryText[fieldsize.Message](t), checkEveryText[blobstore.Change](t), checkEveryText[sso.Settings](t))
	for _, field := range fieldsize.Fields() {
		if !slices.Contains(fields, field) {
			t.Errorf("the table has a rule for %s, which no record has", field)
		}
	}
}

func TestErrorNamesTheNestedField(t *testing.T) {
	step := task.Step{Name: "load", Spec: task.Spec{OnFailure: &task.Spec{Env: map[string]string{strings.Repeat("X", 5000): ""}}}}
	err := fieldsize.Check(&task.Spec{Workflow: &task.Workflow{Plan: []task.Step{step}}})
	const want = `workflow.plan[0].spec.on_failure.env: a name has 5000 bytes, but at most 4096 are allowed (it starts with "XXXXXXXXXXXXXXXXXXXXXXXX"): shorten`
	if err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestReferenceStatesTheLimits(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/size-limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for row, field := range map[string]string{
		"Idempotency key": "Spec.key", "Task name": "Spec.name", "Path": "Spec.dir", "Queue": "Spec.queue", "Order key": "Spec.order_key",
		"Image": "Spec.image", "Webhook URL": "Spec.webhook", "Constraint": "Spec.constraint",
		"`path_prefix`": "Spec.path_prefix", "Worker name": "Worker.name", "Handlers": "Worker.handlers",
	} {
		limit, _, _ := fieldsize.LimitsOf(field)
		want := fmt.Sprintf("| %d bytes", limit)
		if limit >= 1<<10 {
			want = fmt.Sprintf("| %d KiB", limit>>10)
		}
		_, rest, _ := strings.Cut(string(page), "\n| "+row)
		if line, _, _ := strings.Cut(rest, "\n"); !strings.Contains(line, want) {
			t.Errorf("the row %q lacks %q", row, want)
		}
	}
}
