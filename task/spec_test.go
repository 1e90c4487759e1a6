package task

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestParseSpec(t *testing.T) {
	tests := []struct {
		name string
		data string
		want Spec
		bad  bool
	}{
		{name: "typed by hand", data: "echo hi; exit 3", want: Spec{Shell: "echo hi; exit 3"}},
		{name: "a shell group is no JSON", data: "{ echo a; }", want: Spec{Shell: "{ echo a; }"}},
		{name: "half a JSON object is no JSON", data: `{"shell":`, want: Spec{Shell: `{"shell":`}},
		{name: "a JSON string is a command", data: `"echo"`, want: Spec{Shell: `"echo"`}},
		{name: "object", data: ` {"argv":["wc","-w"],"timeout":1.5} `, want: Spec{Argv: []string{"wc", "-w"}, Timeout: Duration(1500 * time.Millisecond)}},
		{name: "timeout as text", data: `{"shell":"x","timeout":"1m30s"}`, want: Spec{Shell: "x", Timeout: Duration(90 * time.Second)}},
		{name: "unknown fields", data: `{"shell":"x","color":"red"}`, want: Spec{Shell: "x"}},
		{name: "control", data: `{"control":"cancel","task":"task-0000000042"}`, want: Spec{Control: "cancel", Task: "task-0000000042"}},
		{name: "wrong type", data: `{"argv":"wc -w"}`, bad: true},
		{name: "timeout of another kind", data: `{"shell":"x","timeout":[]}`, bad: true},
		{name: "endless timeout", data: `{"shell":"x","timeout":1e300}`, bad: true},
		{name: "timeout in bad words", data: `{"shell":"x","timeout":"soon"}`, bad: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := ParseSpec([]byte(tt.data))
			if (err != nil) != tt.bad {
				t.Fatalf("err = %v, want bad = %v", err, tt.bad)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

// Specs that have little are encoded in another way, as the same bytes.
func TestPlainSpecsAreEncodedAsOthers(t *testing.T) {
	for _, s := range []Spec{
		{Shell: "a <b> && c"}, {Key: "k", Argv: []string{"echo", "\u2028", "\""}}, {Name: "n", Shell: "x"}, {Key: "k", Handler: "h", Name: "n"},
		{Shell: "x", Priority: 1}, {Shell: "x", Env: map[string]string{}}, {Argv: []string{}},
	} {
		if got, want := string(s.Encode()), string(encodeJSON(s)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestValidateSpec(t *testing.T) {
	tests := []struct {
		name string
		spec Spec
		want string // "" is valid, else part of the error
	}{
		{"shell", Spec{Shell: "true"}, ""},
		{"argv", Spec{Argv: []string{"echo", ""}, Env: map[string]string{"A": "", "B": "c=d"}}, ""},
		{"handler", Spec{Handler: "h", Payload: json.RawMessage(`{"a":1}`)}, ""},
		{"control", Spec{Control: "cancel", Task: "task-0000000042"}, ""},
		{"nothing", Spec{}, "empty command"},
		{"blanks", Spec{Shell: " \n"}, "empty command"},
		{"two", Spec{Shell: "true", Argv: []string{"true"}}, "more than one"},
		{"empty program", Spec{Argv: []string{"", "x"}}, "empty word"},
		{"NUL", Spec{Argv: []string{"a\x00b"}}, "NUL"},
		{"NUL in the environment", Spec{Shell: "x", Env: map[string]string{"A": "\x00"}}, "NUL"},
		{"what JSON would change", Spec{Shell: "ls \xff"}, "UTF-8"},
		{"name of a variable", Spec{Shell: "x", Env: map[string]string{"A=B": ""}}, "environment"},
		{"no name of a variable", Spec{Shell: "x", Env: map[string]string{"": "x"}}, "environment"},
		{"timeout", Spec{Shell: "x", Timeout: -1}, "negative"},
		{"most urgent", Spec{Shell: "x", Priority: 100}, ""},
		{"too urgent", Spec{Shell: "x", Priority: -101}, "from -100 to 100"},
		{"grace", Spec{Shell: "x", Grace: Duration(2 * time.Hour)}, "to 1h"},
		{"retries", Spec{Shell: "x", Retries: 3, RetryOn: ExitCodes{"0-255"}, Backoff: Backoff{First: 1}}, ""},
		{"too many retries", Spec{Shell: "x", Retries: 1001}, "1001 retries"},
		{"about retries", Spec{Shell: "x", FailOn: ExitCodes{"1"}}, "there are none"},
		{"exit code", Spec{Shell: "x", Retries: 1, FailOn: ExitCodes{"9-1"}}, "want one from 0 to 255"},
		{"backoff", Spec{Shell: "x", Retries: 1, Backoff: Backoff{First: 2, Most: 1}}, "more than its most"},
		{"at most once", Spec{Shell: "x", AtMostOnce: true, Retries: 1}, "no retries"},
		{"relative dir", Spec{Shell: "x", Dir: "src"}, "begin with /"},
		{"payload", Spec{Handler: "h", Payload: json.RawMessage("{")}, "payload"},
		{"requires", Spec{Shell: "x", Requires: []string{"queue", "time-travel"}}, ""},
		{"requires nothing", Spec{Shell: "x", Requires: []string{""}}, "a word has"},
		{"requires a novel", Spec{Shell: "x", Requires: []string{strings.Repeat("x", 65)}}, "a word has"},
		{"requires too much", Spec{Shell: "x", Requires: slices.Repeat([]string{"x"}, 33)}, "at most 32"},
		{"stdin", Spec{Shell: "sort", Stdin: make([]byte, MaxStdin)}, ""},
		{"too much stdin", Spec{Shell: "sort", Stdin: make([]byte, MaxStdin+1)}, "at most 262144"},
		{"stdin of a handler", Spec{Handler: "h", Stdin: Stdin("x")}, "for commands"},
		{"path as task", Spec{Control: "cancel", Task: "../master"}, "no task"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := tt.spec.Validate()
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("Validate = %v, want %q", err, tt.want)
			}
		})
	}
}

func TestSpecIsReadableJSON(t *testing.T) {
	got := string(Spec{Key: "k", Shell: "a < b && c > d", Timeout: Duration(90 * time.Second)}.Encode())
	const want = `{"key":"k","shell":"a < b && c > d","timeout":90}`
	if got != want {
		t.Errorf("Encode = %s, want %s", got, want)
	}
}

// TestNoFieldOfASpecIsLost sets each field in turn: most specs are encoded by a list of fields, which must know of all.
func TestNoFieldOfASpecIsLost(t *testing.T) {
	for field := range reflect.TypeFor[Spec]().Fields() {
		var spec Spec
		switch v := reflect.ValueOf(&spec).Elem().FieldByIndex(field.Index); v.Interface().(type) {
		case time.Time:
			spec.At = time.Unix(1, 0)
		case Backoff:
			spec.Backoff.Most = 1
		case json.RawMessage:
			v.SetBytes([]byte("1"))
		default:
			v.Set(notZero(field.Type))
		}
		if got, want := string(spec.Encode()), string(encodeJSON(spec)); got != want || got == "{}" {
			t.Errorf("with %s: %s, want %s", field.Name, got, want)
		}
	}
}

func notZero(of reflect.Type) reflect.Value {
	v := reflect.New(of).Elem()
	switch of.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString("a")
	case reflect.Pointer:
		v.Set(reflect.New(of.Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(of, 1, 1))
	case reflect.Map:
		v.Set(reflect.MakeMap(of))
		v.SetMapIndex(notZero(of.Key()), notZero(of.Elem()))
	default:
		v.SetInt(1)
	}
	return v
}
