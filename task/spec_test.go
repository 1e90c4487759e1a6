package task

import (
	"bytes"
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
		{name: "a shell group is not JSON", data: "{ echo a; }", want: Spec{Shell: "{ echo a; }"}},
		{name: "a truncated object is not JSON", data: `{"shell":`, want: Spec{Shell: `{"shell":`}},
		{name: "a JSON string is a command", data: `"echo"`, want: Spec{Shell: `"echo"`}},
		{name: "object", data: ` {"argv":["wc","-w"],"timeout":1.5} `, want: Spec{Argv: []string{"wc", "-w"}, Timeout: Duration(1500 * time.Millisecond)}},
		{name: "timeout as text", data: `{"shell":"x","timeout":"1m30s"}`, want: Spec{Shell: "x", Timeout: Duration(90 * time.Second)}},
		{name: "unknown fields", data: `{"shell":"x","color":"red"}`, want: Spec{Shell: "x"}},
		{name: "control", data: `{"control":"cancel","task":"task-0000000042"}`, want: Spec{Control: "cancel", Task: "task-0000000042"}},
		{name: "wrong type", data: `{"argv":"wc -w"}`, bad: true},
		{name: "timeout of the wrong type", data: `{"shell":"x","timeout":[]}`, bad: true},
		{name: "timeout overflows", data: `{"shell":"x","timeout":1e300}`, bad: true},
		{name: "malformed timeout", data: `{"shell":"x","timeout":"soon"}`, bad: true},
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

// The fast path for simple specs must produce the same bytes as encoding/json.
func TestSimpleSpecEncodingMatchesJSON(t *testing.T) {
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
		want string // a substring of the error, or "" if the spec is valid
	}{
		{"shell", Spec{Shell: "true"}, ""},
		{"argv", Spec{Argv: []string{"echo", ""}, Env: map[string]string{"A": "", "B": "c=d"}}, ""},
		{"handler", Spec{Handler: "h", Payload: json.RawMessage(`{"a":1}`)}, ""},
		{"control", Spec{Control: "cancel", Task: "task-0000000042"}, ""},
		{"nothing", Spec{}, "empty command"},
		{"blanks", Spec{Shell: " \n"}, "empty command"},
		{"two", Spec{Shell: "true", Argv: []string{"true"}}, "more than one"},
		{"empty program", Spec{Argv: []string{"", "x"}}, "program name in argv is empty"},
		{"NUL", Spec{Argv: []string{"a\x00b"}}, "NUL"},
		{"NUL in the environment", Spec{Shell: "x", Env: map[string]string{"A": "\x00"}}, "NUL"},
		{"invalid UTF-8", Spec{Shell: "ls \xff"}, "UTF-8"},
		{"= in a variable name", Spec{Shell: "x", Env: map[string]string{"A=B": ""}}, "environment"},
		{"empty variable name", Spec{Shell: "x", Env: map[string]string{"": "x"}}, "environment"},
		{"timeout", Spec{Shell: "x", Timeout: -1}, "negative"},
		{"highest priority", Spec{Shell: "x", Priority: 100}, ""},
		{"priority out of range", Spec{Shell: "x", Priority: -101}, "from -100 to 100"},
		{"grace", Spec{Shell: "x", Grace: Duration(2 * time.Hour)}, "to 1h"},
		{"retries", Spec{Shell: "x", Retries: 3, RetryOn: ExitCodes{"0-255"}, Backoff: Backoff{First: 1}}, ""},
		{"too many retries", Spec{Shell: "x", Retries: 1001}, "1001 retries"},
		{"fail_on without retries", Spec{Shell: "x", FailOn: ExitCodes{"1"}}, "unless retries is set"},
		{"exit code", Spec{Shell: "x", Retries: 1, FailOn: ExitCodes{"9-1"}}, "want a number from 0 to 255"},
		{"backoff", Spec{Shell: "x", Retries: 1, Backoff: Backoff{First: 2, Most: 1}}, "exceeds the maximum delay"},
		{"at most once", Spec{Shell: "x", AtMostOnce: true, Retries: 1}, "cannot have retries"},
		{"relative dir", Spec{Shell: "x", Dir: "src"}, "begin with /"},
		{"payload", Spec{Handler: "h", Payload: json.RawMessage("{")}, "payload"},
		{"requires", Spec{Shell: "x", Requires: []string{"queue", "time-travel"}}, ""},
		{"empty capability", Spec{Shell: "x", Requires: []string{""}}, "a capability name must be"},
		{"long capability", Spec{Shell: "x", Requires: []string{strings.Repeat("x", 65)}}, "a capability name must be"},
		{"too many capabilities", Spec{Shell: "x", Requires: slices.Repeat([]string{"x"}, 33)}, "at most 32"},
		{"stdin", Spec{Shell: "sort", Stdin: make([]byte, MaxStdin)}, ""},
		{"too much stdin", Spec{Shell: "sort", Stdin: make([]byte, MaxStdin+1)}, "at most 262144"},
		{"stdin of a handler", Spec{Handler: "h", Stdin: Stdin("x")}, "for commands"},
		{"path as task", Spec{Control: "cancel", Task: "../master"}, "not a task ID"},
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

// TestEncodeKeepsEverySpecField sets each field in turn, to catch a new field that is missing from
// isSimple.
func TestEncodeKeepsEverySpecField(t *testing.T) {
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
			v.Set(nonZeroValue(field.Type))
		}
		if got, want := string(spec.Encode()), string(encodeJSON(spec)); got != want || got == "{}" {
			t.Errorf("with %s: %s, want %s", field.Name, got, want)
		}
	}
}

func nonZeroValue(of reflect.Type) reflect.Value {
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
		v.SetMapIndex(nonZeroValue(of.Key()), nonZeroValue(of.Elem()))
	default:
		v.SetInt(1)
	}
	return v
}

func TestStartAndExpiryTimes(t *testing.T) {
	created := time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)
	hours := func(n int) time.Time { return created.Add(time.Duration(n) * time.Hour) }
	hour := Duration(time.Hour)
	for _, tt := range []struct {
		name            string
		spec            Spec
		starts, expires time.Time
	}{
		{"immediately", Spec{}, created, time.Time{}},
		{"expiry only", Spec{Expire: hour}, created, hours(1)},
		{"start time", Spec{At: hours(5)}, hours(5), time.Time{}},
		{"start time and expiry", Spec{At: hours(5), Expire: hour}, hours(5), hours(6)},
		{"past start time and expiry", Spec{At: hours(-5), Expire: hour}, created, hours(1)},
		{"delay and expiry", Spec{Delay: hour, Expire: hour}, hours(1), hours(2)},
	} {
		if got := tt.spec.Starts(created); !got.Equal(tt.starts) {
			t.Errorf("%s: starts %s, want %s", tt.name, got, tt.starts)
		}
		if got := tt.spec.Expires(created); !got.Equal(tt.expires) {
			t.Errorf("%s: expires %s, want %s", tt.name, got, tt.expires)
		}
	}
}

func TestStdinRoundTrip(t *testing.T) {
	for _, tt := range []struct{ name, stdin, want string }{
		{"text", "b\na < ü\n", `"stdin":"b\na < ü\n"`},
		{"binary", "\xff\x00", `"stdin":{"base64":"/wA="}`},
		{"text that is shorter in base64", strings.Repeat("\x00", 30), `"stdin":{"base64":"` + strings.Repeat("A", 40) + `"}`},
	} {
		data := Spec{Shell: "sort", Stdin: Stdin(tt.stdin)}.Encode()
		got, err := ParseSpec(data)
		if !strings.Contains(string(data), tt.want) || err != nil || string(got.Stdin) != tt.stdin {
			t.Errorf("%s: %s is read as %q, %v; want %s", tt.name, data, got.Stdin, err, tt.want)
		}
	}
}

// A spec with the largest stdin must fit into a ZooKeeper request of half a megabyte.
func TestAnyStdinFitsIntoARequest(t *testing.T) {
	for _, b := range []string{"\x00", "\xff", "\n", "a"} {
		data := Spec{Shell: "sort", Stdin: bytes.Repeat([]byte(b), MaxStdin)}.Encode()
		if len(data) > 400<<10 {
			t.Errorf("%q makes a spec of %d bytes", b, len(data))
		}
	}
}

func TestStdinAddsCapability(t *testing.T) {
	words := []string{"queue"}
	s := Spec{Shell: "sort", Requires: words[:1:1], Stdin: Stdin("x")}.WithRequires()
	if again := s.WithRequires(); !slices.Equal(again.Requires, []string{"queue", "stdin"}) {
		t.Errorf("Requires = %q", again.Requires)
	}
	if s := (Spec{Shell: "sort"}).WithRequires(); s.Requires != nil {
		t.Errorf("without stdin, Requires = %q", s.Requires)
	}
}
