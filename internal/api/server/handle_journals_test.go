package server

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// runningJob submits a task, and fetches it with a new worker.
func (f *fixture) runningJob() (remoteWorker, api.Job) {
	handler := "h" + strings.ToLower(rand.Text())
	w := f.register(`{"name":"r","handlers":["` + handler + `"],"ttl":"1h"}`)
	f.submit("alice", `{"handler":"`+handler+`"}`)
	return w, w.next()
}

func (w remoteWorker) entry(j api.Job, status int, want, fields string) {
	w.t.Helper()
	w.expect(status, want, "worker", w.route("entries"), `{"job":"`+j.ID+`","n":1,`+fields+`}`)
}

// suspendedTask returns a task that has stored a value and sleeps.
func (f *fixture) suspendedTask(value string) task.ID {
	w, j := f.runningJob()
	w.entry(j, 200, `"done":true`, `"kind":"step","name":"a","value":"`+value+`"`)
	w.entry(j, 200, `"awaits":"sleep:a#1","retry_after":3600`, `"kind":"sleep","name":"a","seconds":3600`)
	w.report(j, `"outcome":"snoozed","awaits":"sleep:a#1","retry_after":3600`)
	return j.Task
}

func TestRemoteJournal(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w, first := f.runningJob()
	messages := "POST /v1/tasks/" + first.Task.Short() + "/messages"
	w.entry(first, 200, `"value":"one"`, `"kind":"step","name":"a","value":"one"`)
	w.entry(first, 200, `"value":"one"`, `"kind":"step","name":"a","value":"two"`)
	w.entry(first, 422, "invalid kind", `"kind":"nap","name":"a"`)
	w.entry(first, 422, "100 years", `"kind":"sleep","name":"a","seconds":1e300`)
	w.entry(first, 200, `"awaits":"receive:t#1"`, `"kind":"receive","name":"t"`)
	f.expect(409, "not_suspended", "alice", "POST /v1/tasks/"+first.Task.Short()+"/wake", "")

	// The message arrives between the receive and the report of the suspension.
	f.expect(204, "", "alice", messages, `{"topic":"t","value":"yes","key":"k"}`)
	f.expect(422, "another value", "alice", messages, `{"topic":"t","value":"no","key":"k"}`)
	f.expect(400, "invalid awaits", "worker", w.route("reports"), reportOf(first, `"outcome":"done","awaits":"receive:t#1"`))
	w.report(first, `"outcome":"snoozed","awaits":"receive:t#1","retry_after":"24h"`)

	second := w.next()
	if first.Replay || !second.Replay {
		t.Errorf("replay is %t and then %t", first.Replay, second.Replay)
	}
	w.entry(first, 409, "stale_attempt", `"kind":"receive","name":"t"`)
	f.expect(200, `"value":"one"`, "worker", w.route("journal"), `{"job":"`+second.ID+`"}`)
	for range 2 {
		w.entry(second, 200, `"value":"yes"`, `"kind":"receive","name":"t"`)
	}
	w.report(second, `"outcome":"done"`)
	f.expect(204, "", "alice", messages, `{"topic":"t","value":"yes","key":"k"}`)
	f.expect(409, "finished", "alice", messages, `{"topic":"t"}`)
}

func TestMessageFollowsTheResumeOfADeletedTask(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w, first := f.runningJob()
	w.entry(first, 200, `"done":true`, `"kind":"step","name":"a"`)
	w.report(first, `"outcome":"failed"`)
	alice, route := f.client("alice"), " /v1/tasks/"+first.Task.Short()
	must(alice.Wait(t.Context(), ops.Ref{ID: first.Task}))
	must(ops.RepairTask(t.Context(), alice, first.Task, retries.PlanRequest{}))
	second := w.next()
	f.expect(204, "", "alice", "DELETE"+route, "")
	f.expect(404, "", "alice", "GET"+route, "")

	f.expect(403, "", "bob", "POST"+route+"/messages", `{"topic":"t","value":"no"}`)
	f.expect(204, "", "alice", "POST"+route+"/messages", `{"topic":"t","value":"yes"}`)
	w.entry(second, 200, `"value":"yes"`, `"kind":"receive","name":"t"`)
	f.expect(200, first.IdempotencyKey, "worker", w.route("origin"), `{"job":"`+second.ID+`"}`)
}

func TestPublishedState(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w, first := f.runningJob()
	read := "GET /v1/tasks/" + first.Task.Short() + "/published-state"
	const state = `"durable":true,"kind":"state","name":"latest",`
	f.expect(200, `{}`, "alice", read, "")
	f.expect(200, `"entries":[]`, "worker", w.route("journal"), `{"job":"`+first.ID+`","durable":true}`)
	w.entry(first, 422, "must be JSON text", state+`"value":"paid"`)
	w.entry(first, 422, "64 KiB", state+`"value":["`+strings.Repeat("x", 64<<10)+`"]`)
	w.entry(first, 422, "declared durable", `"kind":"state","name":"latest","value":"1"`)
	w.entry(first, 200, `"done":true`, state+`"value":"null"`)
	f.expect(200, `"value":null`, "alice", read, "")

	// A state after a failure is no compensation, so the resume runs the step again.
	w.entry(first, 200, `"failed":true`, `"durable":true,"kind":"step","name":"a","failed":true`)
	w.entry(first, 200, `"done":true`, state+`"value":"{\"order\":9007199254740993}"`)
	w.report(first, `"outcome":"failed"`)
	f.expect(200, `"value":{"order":9007199254740993}`, "alice", read, "")
	f.expect(403, "", "bob", read, "")
	alice := f.client("alice")
	must(alice.Wait(t.Context(), ops.Ref{ID: first.Task}))
	if l := must(alice.Journal(t.Context(), first.Task)); len(l.Entries) != 1 || !l.Entries[0].Rerun {
		t.Errorf("entries: %+v", l.Entries)
	}
	must(ops.RepairTask(t.Context(), alice, first.Task, retries.PlanRequest{}))
	second := w.next()
	w.entry(first, 409, "stale_attempt", state+`"value":"1"`)
	w.entry(second, 200, `"done":true`, state+`"value":"\"paid\""`)
	f.expect(200, `"value":"paid"`, "alice", read, "")
}

func TestOwnerReadsWholeValues(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w, j := f.runningJob()
	alice, route := f.client("alice"), "GET /v1/tasks/"+j.Task.Short()+"/journal/value?"
	values := map[string]string{"empty": "", "inline": strings.Repeat("é", 1000), "in/the store #1": strings.Repeat("x", 535<<10)}
	for name, value := range values {
		w.entry(j, 200, `"took":1.5`, `"kind":"step","name":"`+name+`","took":1.5,"value":"`+value+`"`)
	}
	for name, want := range values {
		if got := must(alice.JournalValue(t.Context(), j.Task, journal.Key{Kind: journal.Step, Name: name, N: 1})); string(got) != want {
			t.Errorf("%s: got %d bytes, want %d", name, len(got), len(want))
		}
	}
	if listing := f.expect(200, `"took":1.5`, "alice", "GET /v1/tasks/"+j.Task.Short()+"/journal", ""); len(listing.text) > 1500 {
		t.Errorf("the listing has %d bytes, want only previews", len(listing.text))
	}
	f.expect(206, "éé", "alice", route+"name=inline", "", "Range", "bytes=-4")
	f.expect(403, "", "bob", route+"name=inline", "")

	f.expect(204, "", "alice", "POST /v1/tasks/"+j.Task.Short()+"/messages", `{"topic":"inline","value":"a message"}`)
	w.entry(j, 200, `"done":true`, `"kind":"receive","name":"inline"`)
	f.expect(200, "a message", "alice", route+"kind=receive&name=inline", "")

	w.entry(j, 200, `"failed":true`, `"kind":"step","name":"bad","failed":true`)
	w.entry(j, 200, `"timed_out":true`, `"kind":"receive","name":"late","seconds":0`)
	w.entry(j, 200, `"awaits"`, `"kind":"receive","name":"open"`)
	for query, reason := range map[string]string{
		"name=bad": "has failed", "kind=receive&name=late": "has timed out", "kind=receive&name=open": "has not finished",
		"name=inline&n=2": "the journal has no step",
	} {
		f.expect(404, reason, "alice", route+query, "")
	}
	for query, reason := range map[string]string{"": "invalid name", "name=a&kind=nap": "invalid kind", "name=a&n=0": "counted from 1"} {
		f.expect(400, reason, "alice", route+query, "")
	}
}

// The released clients fail if a log ends with "lost", so a gap must not set that field.
func TestFollowedLogNamesMissingAttempts(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w, j := f.runningJob()
	const attempts = 22
	for n := 1; n < attempts; n++ {
		w.report(j, fmt.Sprintf(`"outcome":"snoozed","retry_after":"1ms","stdout":"%d "`, n))
		j = w.next()
	}
	w.report(j, fmt.Sprintf(`"outcome":"done","stdout":"%d "`, attempts))

	var got, want strings.Builder
	var gaps []submit.OutputGap
	must(f.client("alice").Follow(t.Context(), ops.Ref{ID: j.Task}, submit.Follower{Stdout: &got, Gap: func(gap submit.OutputGap) {
		gaps = append(gaps, gap)
		for n := gap.First; n <= gap.Last; n++ {
			fmt.Fprint(&got, n, " ")
		}
	}}))
	for n := 1; n <= attempts; n++ {
		fmt.Fprint(&want, n, " ")
	}
	if len(gaps) == 0 || got.String() != want.String() {
		t.Fatalf("the output and the gaps %v cover the attempts %q, want %q", gaps, &got, &want)
	}
	path := "GET /v1/tasks/" + j.Task.Short()
	if log := f.expect(200, `"gaps":[{"first":`, "alice", path+"/log?follow=true", ""); strings.Contains(log.text, `"lost"`) {
		t.Errorf("the log reports lost output: %s", log.text)
	}
	if warning := f.expect(200, "22", "alice", path+"/output?follow=true", "").Header.Get(api.WarningHeader); warning != gaps[0].String() {
		t.Errorf("got the warning %q, want %q", warning, gaps[0])
	}
}
