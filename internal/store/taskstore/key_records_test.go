package taskstore

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func recordOf(spec task.Spec, last task.Attempt) KeyRecord {
	t := FromHistory(task.Finished{
		ID: task.Seq(4_000_000_255).TaskID(), Spec: task.Inline(spec.Encode()), Status: task.Status(last.Outcome),
		Ended: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), Attempts: 3, Last: last,
	})
	r := NewKeyRecord(&t)
	r.SetKey(&t, task.DigestSpec(spec.Encode()))
	r.Work = r.Digest
	return r
}

func TestKeyRecordHasUnder100Bytes(t *testing.T) {
	long := strings.Repeat("x", 5000)
	spec := task.Spec{Key: long, Handler: long, Name: long, Owner: "billing-service", Labels: map[string]string{"trace/id": long[:55]}}
	for kind, last := range map[string]task.Attempt{
		"result":  {Outcome: task.OutcomeDone, Worker: long, Result: task.Tail(long), StdoutBytes: 1 << 30, StderrBytes: 1 << 30},
		"failure": {Outcome: task.OutcomeFailed, Exit: 255, Error: long, Stderr: task.Tail(long), StderrBytes: 5000, Files: 1000},
		"null":    {Outcome: task.OutcomeDone, Result: task.Tail("null"), StdoutBytes: 1 << 30, StderrBytes: 1 << 30},
		"array":   {Outcome: task.OutcomeDone, Elements: []byte(`{"done":1000000}`)},
	} {
		r := recordOf(spec, last)
		if size := len(r.AppendTo(nil)); size >= 100 {
			t.Errorf("%s: the record has %d bytes", kind, size)
		}
	}
}

func TestKeyRecordsSurviveEncoding(t *testing.T) {
	retry := task.Spec{
		Key: "k", Owner: "ann", Version: 2, StepOf: task.Seq(0).TaskID(), Step: "load", AllowFailure: true, Workflow: new(task.Workflow),
		RetryOf: task.Seq(9).TaskID(), RetryRoot: task.Seq(7).TaskID(), RetryPartial: true, RetryFresh: true,
	}
	want := []KeyRecord{
		recordOf(task.Spec{Key: "k", Shell: "true"}, task.Attempt{Outcome: task.OutcomeDone, NoResult: true}),
		recordOf(retry, task.Attempt{Outcome: task.OutcomeFailed, Exit: -1, StdoutBytes: 1, StderrBytes: 2, ResultBytes: 3, Files: 4, Steps: []byte("{}")}),
	}
	want[1].Last.Outcome, want[1].Spec.Labels = task.OutcomeLost, map[string]string{"trace/id": "1"}
	first, block := want[0].AppendTo(nil), task.HistoryOf(want[0].Task)
	data := want[1].AppendTo(bytes.Clone(first))
	if got := ParseKeyRecords(block, data); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	for size := len(first); size < len(data); size++ {
		if got := ParseKeyRecords(block, data[:size]); len(got) != 1 {
			t.Errorf("%d of %d bytes hold %d records, want 1", size, len(data), len(got))
		}
	}
}

func TestKeyRecordKeepsOnlyATinyResult(t *testing.T) {
	for result, want := range map[string]task.Attempt{"null": {Result: task.Tail("null")}, "12345": {ResultBytes: 5}} {
		r := recordOf(task.Spec{Key: "k", Handler: "send"}, task.Attempt{Outcome: task.OutcomeDone, Result: task.Tail(result)})
		got := ParseKeyRecords(task.HistoryOf(r.Task), r.AppendTo(nil))[0].Last
		if !bytes.Equal(got.Result, want.Result) || got.ResultBytes != want.ResultBytes {
			t.Errorf("%s: got %q and the size %d, want %q and %d", result, got.Result, got.ResultBytes, want.Result, want.ResultBytes)
		}
	}
}

func TestKeyRecordDigestOmitsLabels(t *testing.T) {
	digestWith := func(handler string, labels map[string]string) string {
		return recordOf(task.Spec{Key: "k", Handler: handler, Labels: labels}, task.Attempt{Outcome: task.OutcomeDone}).Digest
	}
	labels := map[string]string{"request": "4bf92f35", "trace/id": "1"}
	if got, want := digestWith("send", labels), digestWith("send", nil); got != want {
		t.Errorf("digest = %s, want %s", got, want)
	}
	if digestWith("send", labels) == digestWith("charge", labels) {
		t.Error("different tasks have the same digest")
	}
}

func TestOnlyKeysOfUsersNeedRecords(t *testing.T) {
	const v4, v5, v8 = "886313e1-3b8a-4372-9b90-0c9aee199e5d", "886313e1-3b8a-5372-9b90-0c9aee199e5d", "886313e1-3b8a-8372-9b90-0c9aee199e5d"
	const scope, parent = "mw:owner:ann:", "task-0000000001"
	for want, specs := range map[bool][]task.Spec{
		true: {
			{Key: "invoice"}, {Key: v4}, {Key: v5}, {Key: scope + v8}, {Key: scope + "api-" + v4},
			{Key: v4, Parent: parent}, {Key: "invoice/send", StepOf: parent},
		},
		false: {
			{}, {Key: task.MakeKey()}, {Key: scope + "api-" + v8 + "/1"}, {Key: scope + "ui-1-2-3-4"}, {Key: "k", Unique: true}, {Key: "k", KeyFor: 1},
			{Key: v5, Parent: parent}, {Key: scope + v5 + "/0/send", StepOf: parent}, {Key: scope + "py-" + strings.Repeat("a", 32) + "-1-0", Parent: parent},
		},
	} {
		for _, spec := range specs {
			if got := NeedsKeyRecord(&spec); got != want {
				t.Errorf("%s: got %t, want %t", spec.Encode(), got, want)
			}
		}
	}
}
