package records

import (
	"reflect"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{"USR1": "USR1", "sigusr2": "USR2", "10": "USR1", "15": "TERM", "31": "SYS", "0": "", "32": "", "SIG": "", "": ""} {
		if got, err := ParseSignal(text); got != want || (err == nil) != (want != "") {
			t.Errorf("Parse(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestWithRequestsPreservesOtherFields(t *testing.T) {
	const drain = `{"draining":true}`
	requests := []SignalRequest{{ID: "a", Task: "task-0000000001", Action: Action{Signal: "USR1"}}}
	record := WithSignalRequests([]byte(drain), requests)
	if got := SignalRequests(record); !reflect.DeepEqual(got, requests) {
		t.Errorf("Requests(%s) = %v", record, got)
	}
	if got := string(WithSignalRequests(record, nil)); got != drain {
		t.Errorf("without requests, the record is %s", got)
	}
}

func FuzzRequests(f *testing.F) {
	f.Add([]byte(`{"signals":[{"id":"a","positions":[[1,2]],"answer":{}}]}`))
	f.Fuzz(func(t *testing.T, record []byte) {
		WithSignalRequests(record, SignalRequests(record))
	})
}
