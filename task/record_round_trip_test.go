package task

import (
	"bytes"
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestRecordsRoundTrip(t *testing.T) {
	spec := Spec{Key: "k", Argv: []string{"a", "b c"}, Name: "n", Env: map[string]string{"A": "b"}, Dir: "/tmp", Timeout: Duration(1234567 * time.Microsecond)}
	if got, err := ParseSpec(spec.Encode()); err != nil || !cmp.Equal(got, spec) {
		t.Errorf("spec: %v, %v", got, err)
	}
	assignment := Assignment{Attempt: 3, Term: -7, Spec: InlineSpec(spec.Encode())}
	if got := ParseAssignment(assignment.Encode()); got != assignment {
		t.Errorf("assignment: %v", got)
	}
	attempt := Attempt{
		Worker: "w1-0badcafe", Addr: "h:1", Started: time.Unix(1, 2).UTC(), Ended: time.Unix(3, 4).UTC(),
		Outcome: OutcomeFailed, Exit: 3, Signal: "KILL", Error: "e", Stdout: Tail("hi\n<b>"), Stderr: Tail("\xff\x00"),
		StdoutBytes: 1 << 40, StderrBytes: 2,
	}
	if diff := cmp.Diff(attempt, ParseAttempt(attempt.Encode())); diff != "" {
		t.Errorf("attempt: -want +got:\n%s", diff)
	}
	registration := Registration{Name: "w1", Addr: "h:1", Slots: 4, Labels: map[string]string{"a": "b"}, Host: "h", PID: 7, Version: "v", Marks: true, Stopping: 2, Knows: Words()}
	if diff := cmp.Diff(registration, ParseRegistration(registration.Encode())); diff != "" {
		t.Errorf("registration: -want +got:\n%s", diff)
	}
}

// Records can be typed by hand, for example into zkCli.
func TestParseHandWrittenRecords(t *testing.T) {
	if got := ParseAssignment(nil); got != (Assignment{}) {
		t.Errorf("ParseAssignment(nil) = %v", got)
	}
	if got := ParseAssignment([]byte(`{"attempt":-3}`)); got != (Assignment{}) {
		t.Errorf("assignment with a negative attempt = %v", got)
	}
	if got := ParseStatus([]byte(" done\n")); got != StatusDone {
		t.Errorf("status = %q", got)
	}
	if got := ParseAttempt([]byte("failed\n")); got.Outcome != OutcomeFailed {
		t.Errorf("attempt = %v", got)
	}
	if got := ParseAttempt([]byte(`{"outcome":"done","exit":"zero","worker":"w"}`)); got.Outcome != OutcomeDone || got.Worker != "w" {
		t.Errorf("attempt with one wrong type = %v", got)
	}
	if got, want := ParseRegistration([]byte("w1:2224\n")), (Registration{Addr: "w1:2224", Slots: 1}); !cmp.Equal(got, want) {
		t.Errorf("registration = %v, want %v", got, want)
	}
	if got := ParseRegistration([]byte(`{"slots":1000000000}`)).Slots; got != maxSlots {
		t.Errorf("slots = %d, want %d", got, maxSlots)
	}
}

var fuzzSeeds = []string{
	"", "echo hi", "w1:2224", "done", `{}`, `{"shell":"x","timeout":"1s","payload":[1]}`, `{"control":"cancel","task":"task-0000000001"}`,
	`{"attempt":1,"term":2}`, `{"outcome":"done","exit":3,"stdout":{"base64":"/w=="},"started":"2026-01-02T03:04:05Z"}`,
	`{"slots":4,"labels":{"a":"b"}}`, `{"attempt":1,"spec":{"shell": "x"}}`, `{"spec":"echo hi"}`, `{"spec":7,"attempt":2}`, `{"master":"h:1","knows":["a"]}`, `{"argv":[""]}`, `{"key":"k","argv":["a\\","<é>\u2028"],"name":"n"}`, `{"handler":"h","payload":{"a": ["<b>", 1]}}`, `{"timeout":-1e308}`, "{\"a\":\"\xff\"}", `{"stdout":7}`, `{"shell":"sort","stdin":"b\na"}`, `{"shell":"wc","stdin":{"base64":"/wA="}}`,
}

// FuzzRecords checks that parsing never panics, and that every parsed record survives a round trip.
func FuzzRecords(f *testing.F) {
	for _, seed := range fuzzSeeds {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		checkScan(t, data)
		if spec, err := ParseSpec(data); err == nil && spec.Validate() == nil {
			if got, want := string(spec.Encode()), string(encodeJSON(spec)); got != want {
				t.Errorf("Encode = %s, package json writes %s", got, want)
			}
			again, err := ParseSpec(spec.Encode())
			if err != nil {
				t.Fatalf("parse the encoded spec: %v", err)
			}
			spec.Payload, again.Payload = compact(spec.Payload), compact(again.Payload)
			assertRoundTrip(t, spec, again)
		}
		assertRoundTrip(t, ParseAssignment(data), ParseAssignment(ParseAssignment(data).Encode()))
		assertRoundTrip(t, ParseAttempt(data), ParseAttempt(ParseAttempt(data).Encode()))
		assertRoundTrip(t, ParseRegistration(data), ParseRegistration(ParseRegistration(data).Encode()))
		assertRoundTrip(t, ParseTerm(data), ParseTerm(ParseTerm(data).Encode()))
		if status := ParseStatus(data); status != ParseStatus([]byte(status)) && len(status) <= maxStatusBytes {
			t.Fatalf("status %q does not round-trip", status)
		}
	})
}

// assertRoundTrip fails the test if two records differ. It treats nil and empty lists as equal, as
// the encoding does.
func assertRoundTrip[T any](t *testing.T, a, b T) {
	t.Helper()
	if diff := cmp.Diff(a, b, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("record does not round-trip:\n%s", diff)
	}
}

// compact removes the white space from a payload.
func compact(payload []byte) []byte {
	var out bytes.Buffer
	_ = json.Compact(&out, payload)
	return out.Bytes()
}

func TestParseProgress(t *testing.T) {
	tests := []struct{ line, want string }{
		{"0.4 page 3", "40% page 3"},
		{"40% page 3\n", "40% page 3"},
		{"3/6 page 3 of 6", "50% page 3 of 6"},
		{" 1 ", "100%"},
		{"0", "0%"},
		{"0.29", "29%"},
		{"1.0000000000000002", "100%"},
		{"0.5  two\tcells\x1b[2J", "50% two cells [2J"},
		{"0.5 " + strings.Repeat("é", 500), "50% " + strings.Repeat("é", MaxProgressText)},
	}
	for _, tt := range tests {
		if p, err := ParseProgress(tt.line); err != nil || p.String() != tt.want {
			t.Errorf("ParseProgress(%q) = %q, %v, want %q", tt.line, p, err, tt.want)
		}
	}
	for _, line := range []string{"", "page 3", "40 page 3", "-1", "7/6", "0/0", "3/", "NaN", "Inf/Inf", "-0.1%"} {
		if p, err := ParseProgress(line); err == nil {
			t.Errorf("ParseProgress(%q) = %q, want an error", line, p)
		}
	}
	for part, want := range map[float64]float64{math.Inf(1): 1, -3: 0, 0.5: 0.5} {
		if got := NewProgress(part, "").Part; got != want {
			t.Errorf("NewProgress(%v) is %v, want %v", part, got, want)
		}
	}
	if got := NewProgress(math.NaN(), "").Part; got != 0 {
		t.Errorf("NewProgress(NaN) is %v", got)
	}
}
