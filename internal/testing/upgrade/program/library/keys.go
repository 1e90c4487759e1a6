package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/task"
)

var (
	parent = mw.Define[string, string]("go-parent")
	held   = mw.Spec(func(s *task.Spec) { s.Held = true })
)

func printSubmitted(ctx context.Context, prefix string) error {
	ids, err := submitEachKind(ctx, prefix, func(kind string) []mw.Option { return []mw.Option{mw.Key(prefix + "-" + kind)} }, held)
	fmt.Println(strings.Join(ids, "\n"))
	return err
}

// submitEachKind submits a task, an array and a workflow, and returns their IDs. The shared options apply to the task,
// the array and the first step.
func submitEachKind(ctx context.Context, name string, keyOf func(kind string) []mw.Option, shared ...mw.Option) ([]string, error) {
	single, err := perform.Submit(ctx, client, name+" task", append(keyOf("task"), shared...)...)
	if err != nil {
		return nil, err
	}
	array, err := perform.SubmitArray(ctx, client, []string{name + " a", name + " b"}, append(keyOf("array"), shared...)...)
	if err != nil {
		return nil, err
	}
	w := mw.NewWorkflow(name)
	split.Step(w, "list", []string{name + " item"}, shared...)
	perform.StepEachFrom(w, "each", "list")
	perform.Step(w, "cleanup", name+" cleanup", mw.Finally(), mw.After("list"))
	run, err := w.Submit(ctx, client, keyOf("workflow")...)
	if err != nil {
		return nil, err
	}
	return []string{single.ID(), array.ID(), run.ID()}, nil
}

// awaitChildren submits children without keys, waits for a held child, and returns all IDs.
func awaitChildren(ctx context.Context, name string) (string, error) {
	ids, err := submitEachKind(ctx, name, func(string) []mw.Option { return nil })
	if err != nil {
		return "", err
	}
	gate, err := perform.Submit(ctx, client, name+" gate", held)
	if err != nil {
		return "", err
	}
	_, err = gate.Wait(ctx)
	return strings.Join(append(ids, gate.ID()), " "), err
}
