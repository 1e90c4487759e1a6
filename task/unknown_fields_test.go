package task

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"
)

func TestHistoryKeepsUnknownFieldsOfAttempts(t *testing.T) {
	attempt := []byte(`{"outcome":"done","exit":0,"future":[1],"artifacts":{"namespace":"n","journal":"j"}}`)
	h, random := ParseHistory(0, nil), rand.NewChaCha8([32]byte{})
	for n := range Seq(HistoryBlock) {
		f := Finished{ID: n.TaskID(), Spec: `{"shell":"true"}`, Status: StatusDone, Attempts: 1, Last: ParseAttempt(attempt)}
		// Incompressible data forces Encode to shorten every record.
		f.Last.Stdout, f.Last.Stderr, f.Last.Result = make(Tail, 512), make(Tail, 512), make(Tail, 1024)
		for _, data := range []Tail{f.Last.Stdout, f.Last.Stderr, f.Last.Result} {
			random.Read(data)
		}
		h.AddFrom(f, attempt)
	}
	line := ParseHistory(0, h.Encode()).lines[7]
	for part, want := range map[string]bool{`"future":[1]`: true, `"journal":"j"`: true, `"stdout"`: false} {
		if bytes.Contains(line, []byte(part)) != want {
			t.Errorf("contains %s: want %v in %s", part, want, line)
		}
	}
}

func TestEditKeepsUnknownFieldsOfHooks(t *testing.T) {
	spec := []byte(`{"shell":"a","on_failure":{"shell":"b","future":1}}`)
	data, err := Edit{Priority: new(3)}.Apply(spec, time.Time{}, 0, "task-0000000009")
	if err != nil || !bytes.Contains(data, []byte(`"future":1`)) {
		t.Errorf("got %s, %v", data, err)
	}
}
