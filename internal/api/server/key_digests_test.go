package server

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

// The digests are those that version 1.1.0 stores for the same requests.
func TestKeyDigestsOfReleasedRequests(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := must(f.server.sessions.Session(t.Context()))
	for _, tt := range []struct{ key, digest, route, fields string }{
		{"shell", "dd866f997d818e9a1bf7fb1a6c1ef51a", "tasks", `"run":"#!/bin/bash -e\r\necho a\r\n","shell":"sh"`},
		{"file", "e82165a042257b3d8071e6cc7756f8ef", "tasks", `"run":"#!/usr/bin/env python3\nprint(1)\n"`},
		{"stdin", "dfba3a79d51f2ecb41b6de83c51964dc", "tasks", `"run":"#!/usr/bin/awk -f\n{ print \"\\t\" }\n","stdin":"a"`},
		{"login", "c330fe9c9d6428a643d26224780233cd", "tasks", `"run":"#!/bin/bash -le\necho {}\n","values":["a"]`},
		{"hook", "b527aa49fb6c56c0b0cd6b1c493e6878", "tasks", `"run":"true","dir":"/","on-failure":"./alert"`},
		{"flow", "5dd8fa13a3588f15cc5e905a64552961", "workflows",
			`"on-failure":"echo $S","tasks":{"a":{"run":"#!/bin/bash\ntrue","dir":"/","secret":{"S":"S"},"on-failure":"echo $S"}}`},
	} {
		route, body := "POST /v1/"+tt.route, `{"key":"`+tt.key+`",`+tt.fields+`}`
		f.expect(201, "task-", "alice", route, body, pythonHeaders(tt.key+"-1")...)
		f.expect(200, `"joined":true`, "alice", route, body, pythonHeaders(tt.key+"-2")...)
		data, _, err := s.Get(t.Context(), task.KeyPath("mw:owner:alice:"+tt.key))
		if got := task.ParseKey(data).Spec; got != tt.digest {
			t.Errorf("%s: the digest is %q (%v), want %s", tt.key, got, err, tt.digest)
		}
	}
}

// Version 1.1.0 appends no item to the command of a step with "each-from".
func TestKeysWithoutAppendedItemsStillMatch(t *testing.T) {
	t.Parallel()
	c := newFixture(t).client("alice")
	submit := func(line string, argv ...string) (task.ID, error) {
		from := []task.StepAfter{{Step: 0, If: task.IfDone, Each: task.EachItem}}
		run, err := c.SubmitWorkflow(t.Context(), task.Spec{Key: "k", Workflow: &task.Workflow{Plan: []task.Step{
			{Name: "list", Spec: task.Spec{Shell: "true"}},
			{Name: "line", Spec: task.Spec{Shell: line}, After: from},
			{Name: "typed", Spec: task.Spec{Shell: "echo {}"}, After: from},
			{Name: "argv", Spec: task.Spec{Argv: argv}, After: from},
		}}})
		return run.ID, err
	}
	old := must(submit("echo\n", "echo"))
	if id, err := submit("echo {}\n", "echo", "{}"); id != old || err != nil {
		t.Errorf("got %s and %v, want %s", id, err, old)
	}
	if _, err := submit("ls {}\n", "echo", "{}"); err == nil {
		t.Error("another command matches the key")
	}
}
