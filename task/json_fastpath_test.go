package task

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"

	"github.com/google/go-cmp/cmp"
)

// checkSameAsJSON reports whether scanFields accepts the data. If so, it also checks that
// scanFields and encoding/json decode the same record.
func checkSameAsJSON[T any](t *testing.T, data []byte, scan func(*T) func(name, value []byte) bool) (scanned bool) {
	t.Helper()
	var got, want T
	if !scanFields(data, scan(&got)) {
		return false
	}
	if err := json.Unmarshal(data, &want); err != nil {
		t.Errorf("scanFields accepted %s, but encoding/json fails: %v", data, err)
	} else if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s: encoding/json (-), scanFields (+):\n%s", data, diff)
	}
	return true
}

func checkScan(t *testing.T, data []byte) (assignment, attempt, spec bool) {
	t.Helper()
	checkSameAsJSON(t, data, func(k *Key) func(name, value []byte) bool { return k.scan })
	checkSameAsJSON(t, data, func(k *Keyed) func(name, value []byte) bool { return k.scan })
	return checkSameAsJSON(t, data, func(a *Assignment) func(name, value []byte) bool { return a.scan }),
		checkSameAsJSON(t, data, func(a *Attempt) func(name, value []byte) bool { return a.scan }),
		checkSameAsJSON(t, data, func(s *Spec) func(name, value []byte) bool { return s.scan })
}

func TestMostRecordsAreReadWithoutReflection(t *testing.T) {
	spec := Spec{Key: "k", Handler: "résize", Name: "\"a\"\t\\\u2028", Payload: json.RawMessage(`{"a":[1,-2.5e3,true,null,{}],"b\"":"c d\u00e9\/"}`), Retries: 3, Queue: "q"}.Encode()
	now := time.Date(2027, 1, 5, 3, 0, 0, 123456789, time.UTC)
	if _, _, ok := checkScan(t, spec); !ok {
		t.Errorf("spec %s", spec)
	}
	if ok, _, _ := checkScan(t, Assignment{Attempt: 2, Term: 7, Waited: 1, Lost: 1, Started: now.UnixMilli(), Alone: true, Spec: InlineSpec(spec)}.Encode()); !ok {
		t.Error("assignment")
	}
	if _, ok, _ := checkScan(t, Attempt{Worker: "w", Started: now, Ended: now, Outcome: OutcomeDone, Exit: 3, Stdout: Tail("a b\n"), StdoutBytes: 3}.Encode()); !ok {
		t.Error("attempt")
	}
	step := Spec{Handler: "h", After: []After{{Task: "a"}, {Task: "b", If: IfAny}}, HeldWith: "w", StepOf: "w", Step: "s"}.Encode()
	if _, _, ok := checkScan(t, step); !ok {
		t.Errorf("step %s", step)
	}
	for _, unusual := range []string{
		"", "{", "{}x", `{"a":1}`, `{"key":"a",}`, `{"key":"a"}}`, `{"key":"a" }`, `{"key":null}`, `{"Key":"a"}`, "{\"key\":\"\xff\"}",
		`{"key":"\x"}`, `{"key":"\u12"}`, `{"key":"\u12g4"}`, `{"key":"a\"}`, `{"key":"a\`, `{"k\u0065y":"a"}`, `{"payload":"\q"}`,
		`{"retries":01}`, `{"retries":1.5}`, `{"retries":1e2}`, `{"retries":99999999999999999999}`, `{"payload":{a}}`, `{"payload":[1,]}`, `{"payload":tru}`,
		`{"after":null}`, `{"after":[null]}`, `{"after":[{"if":"any"}],"after":[{"task":"a"}]}`,
		`{"from":-1}`, `{"keyed_below":4294967296}`, `{"payload":-}`, `{"payload":1.}`, `{"payload":1e}`, `{"argv":["a",1]}`, `{"argv":"a"}`, `{"payload":[1, 2]}`,
		`{"payload":` + strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000) + "}",
	} {
		if a, b, c := checkScan(t, []byte(unusual)); a || b || c {
			t.Errorf("%s was not left to encoding/json", unusual)
		}
	}
}

// The hand-written Encode methods must match encoding/json for every field, including fields added
// later.
func TestEncodeWritesAllFields(t *testing.T) {
	now := time.Date(2027, 1, 5, 3, 0, 0, 1000, time.UTC)
	values := map[reflect.Type]any{
		reflect.TypeFor[string](): "a\n\"é", reflect.TypeFor[int](): -3, reflect.TypeFor[int32](): int32(5), reflect.TypeFor[int64](): int64(7),
		reflect.TypeFor[bool](): true, reflect.TypeFor[time.Time](): now, reflect.TypeFor[Outcome](): OutcomeDone, reflect.TypeFor[ID](): ID("task-0000000042"),
		reflect.TypeFor[Tail](): Tail("\xff"), reflect.TypeFor[Duration](): Duration(time.Millisecond), reflect.TypeFor[json.RawMessage](): json.RawMessage(`{"a": 1}`),
		reflect.TypeFor[Inline](): Inline(`{"shell": "a b"}`), reflect.TypeFor[Safeguards](): Safeguards{true, true, true, 2},
		reflect.TypeFor[Artifacts](): Artifacts{Namespace: "a", StdoutStart: 1}, reflect.TypeFor[*Allocation](): &Allocation{CPUs: 2},
		reflect.TypeFor[[]Attempt](): []Attempt{{Exit: 1}}, reflect.TypeFor[*records.DefinitionRef](): &records.DefinitionRef{Elements: true},
		reflect.TypeFor[[]Warning](): []Warning{{"code", "a\n\"é"}},
	}
	check := func(record any, encode func() []byte) {
		t.Helper()
		if got, want := string(encode()), string(encodeJSON(record)); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	fill := func(record reflect.Value, check func()) {
		check()
		for _, all := range []bool{false, true} {
			for i := range record.NumField() {
				f := record.Field(i)
				value, ok := values[f.Type()]
				if !ok {
					t.Fatalf("no value for the type of field %s", record.Type().Field(i).Name)
				}
				f.Set(reflect.ValueOf(value))
				check()
				if !all {
					f.SetZero()
				}
			}
		}
	}
	var a Assignment
	fill(reflect.ValueOf(&a).Elem(), func() { check(a, a.Encode) })
	var b Attempt
	fill(reflect.ValueOf(&b).Elem(), func() { check(b, b.Encode) })
	var k Key
	values[reflect.TypeFor[Seq]()], values[reflect.TypeFor[IDList]()] = Seq(1<<31), IDList("1-3")
	fill(reflect.ValueOf(&k).Elem(), func() {
		check(k, k.Encode)
		checkScan(t, k.Encode())
	})
	values[reflect.TypeFor[Inline]()], values[reflect.TypeFor[Status]()] = Inline(`{"shell":"a<b"}`), StatusCancelled
	for _, last := range []Attempt{{}, {Exit: 1}} {
		var f Finished
		values[reflect.TypeFor[Attempt]()] = last
		fill(reflect.ValueOf(&f).Elem(), func() { check(f, f.encode) })
	}
}

func FuzzPayloadsAreEncodedAndParsedLikeEncodingJSON(f *testing.F) {
	for _, payload := range []string{``, `0`, ` [ 1 , "a b" ] `, "\"<\u2028\xff\\u003c\"", `{"payload":1}`, `1,"payload":2`, `{`} {
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, payload := range []string{text, `["` + strings.Repeat("x", 2000) + `",` + text + `]`} {
			for _, spec := range []Spec{{Handler: "h"}, {Handler: "h", Timeout: 1e9}} {
				spec.Payload = json.RawMessage(payload)
				data := spec.Encode()
				if payload != "" && !json.Valid(spec.Payload) {
					spec.Payload = encodeJSON(payload)
				}
				if want := encodeJSON(spec); string(data) != string(want) {
					t.Errorf("encoded %s, want %s", data, want)
				}
			}
			for _, end := range []string{`}`, `,"timeout":1}`} {
				data := []byte(`{"payload":` + payload + end)
				want, wantErr := Spec{Shell: string(data)}, error(nil)
				if json.Valid(data) {
					want = Spec{}
					wantErr = json.Unmarshal(data, &want)
				}
				if got, err := ParseSpec(data); (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
					t.Errorf("parsed %s as %+v, %v, want %+v, %v", data, got, err, want, wantErr)
				}
			}
		}
	})
}
