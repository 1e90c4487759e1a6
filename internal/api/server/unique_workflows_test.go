package server

import (
	"errors"
	"fmt"
	"testing"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestUniqueKeyOfWorkflowOrStepRefusesOtherWork(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, form := range []string{
		`{"version":2,%s"unique":"whole","tasks":{"a":{"handler":"echo","hold":true,"values":[%d]}}}`,
		`{"version":2,%s"tasks":{"a":{"handler":"echo","hold":true,"unique":"step","values":[%d]}}}`,
	} {
		for _, tt := range []struct {
			join      string
			value     int
			isRefused bool
		}{{"", 1, false}, {"", 1, false}, {"", 2, true}, {`"join":true,`, 2, false}} {
			body := fmt.Sprintf(form, tt.join, tt.value)
			if r := f.send("alice", "POST /v1/workflows", body); tt.isRefused && r.StatusCode != 409 || !tt.isRefused && r.StatusCode >= 300 {
				t.Errorf("%s: got the status %d", body, r.StatusCode)
			}
		}
	}
	f.expect(400, "join needs a unique key", "alice", "POST /v1/workflows", `{"version":2,"join":true,"tasks":{"a":{"handler":"echo"}}}`)

	other := task.Spec{Key: "whole", Unique: true, Workflow: &task.Workflow{Plan: []task.Step{{Name: "b", Spec: task.Spec{Handler: "echo"}}}}}
	if _, err := f.client("alice").SubmitWorkflow(t.Context(), other); !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("a stored form without join: got %v, want %v", err, submit.ErrKeyUsed)
	}
	if w, err := f.client("alice").SubmitWorkflow(submit.WithJoin(t.Context()), other); !w.Joined {
		t.Errorf("a stored form with join: got %+v and %v, want the holder", w, err)
	}
}
