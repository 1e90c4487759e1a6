package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw"
)

func TestInvalidWorkflowsAreRejected(t *testing.T) {
	k := mw.Define[int, int]("number")
	for want, build := range map[string]func(*mw.Workflow){
		"has no steps":         func(*mw.Workflow) {},
		`there is no step "b"`: func(w *mw.Workflow) { k.Step(w, "a", 1, mw.After("b")) },
		"dependency cycle":     func(w *mw.Workflow) { k.Step(w, "a", 1, mw.After("a")) },
		"used twice":           func(w *mw.Workflow) { k.Step(w, "a", 1); k.Step(w, "a", 2) },
		"a is an array":        func(w *mw.Workflow) { k.StepEach(w, "a", []int{1}); k.StepEachFrom(w, "b", "a") },
		"nowhere":              func(w *mw.Workflow) { k.Step(w, "a", 1, mw.If(`steps.nowhere.state == "done"`)) },
		"convert strings": func(w *mw.Workflow) {
			k.Step(w, "a", 1)
			k.Step(w, "b", 1, mw.After("a"), mw.If(`steps.a.result > "9"`))
		},
		"every run has a time": func(w *mw.Workflow) { k.Step(w, "a", 1, mw.If("scheduled == nil")) },
		"use AfterAny": func(w *mw.Workflow) {
			k.Step(w, "a", 1, mw.AllowFailure())
			k.Step(w, "b", 1, mw.Finally(), mw.After("a"))
		},
		"only in Schedule": func(w *mw.Workflow) { k.Step(w, "a", 1, mw.NoOverlap()) },
	} {
		w := mw.NewWorkflow("invalid")
		build(w)
		if _, err := w.Submit(t.Context(), client); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if _, err := k.Submit(t.Context(), client, 1, mw.After("a")); err == nil || !strings.Contains(err.Error(), "only for a step") {
		t.Errorf("After outside a workflow: got %v", err)
	}
}

func TestFanOutOverNilSliceRunsNothing(t *testing.T) {
	none, each, last := mw.Define[int, []int]("none"), mw.Define[int, int]("each"), mw.Define[int, mw.None]("last")
	mux := mw.NewMux()
	none.Handle(mux, func(context.Context, int) ([]int, error) { return nil, nil })
	each.Do(mux, func(_ context.Context, n int) error { t.Errorf("an element ran with %d", n); return nil })
	last.Do(mux, func(ctx context.Context, _ int) error {
		if _, err := none.StepResult(ctx, "none"); err == nil {
			t.Error("StepResult succeeded for a step that is not a dependency")
		}
		results, err := each.StepResults(ctx, "each")
		if len(results) > 0 {
			t.Errorf("got the results %v", results)
		}
		return err
	})
	defer serve(mux)()
	w := mw.NewWorkflow("empty")
	last.Step(w, "last", 0, mw.After("each"))
	each.StepEachFrom(w, "each", "none")
	none.Step(w, "none", 0)
	run, err := w.Submit(t.Context(), client)
	if err == nil {
		err = run.Wait(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestConditionsAllowedFailuresAndFinally(t *testing.T) {
	k, mux, ran := mw.Define[string, int]("rule"), mw.NewMux(), make(chan string, 10)
	k.Handle(mux, func(_ context.Context, name string) (int, error) {
		if ran <- name; name == "lint" {
			return 0, mw.Permanent(errors.New("untidy"))
		}
		return 7, nil
	})
	defer serve(mux)()
	w := mw.NewWorkflow("rules")
	step := func(name string, options ...mw.Option) { k.Step(w, name, name, options...) }
	step("clean", mw.Finally())
	step("lint", mw.AllowFailure())
	step("count", mw.After("lint"))
	step("full", mw.After("count"), mw.If("int(steps.count.result) > 7"))
	step("delta", mw.After("count"), mw.If("int(steps.count.result) <= 7"))
	step("join", mw.AfterAny("full", "delta"))
	run, err := w.Submit(t.Context(), client)
	if err == nil {
		err = run.Wait(t.Context())
	}
	got := ""
	for len(ran) > 0 {
		got += <-ran + " "
	}
	if err != nil || got != "lint count delta join clean " {
		t.Errorf("the steps %q ran, and the error is %v", got, err)
	}
}

func TestFanOutNeedsAList(t *testing.T) {
	source, each, mux := mw.Define[any, any]("any-source"), mw.Define[any, any]("any-item"), mw.NewMux()
	source.Handle(mux, func(_ context.Context, v any) (any, error) { return v, nil })
	each.Handle(mux, func(_ context.Context, v any) (any, error) { return v, nil })
	defer serve(mux)()
	for list, isList := range map[string]bool{
		`null`: true, `[]`: true, `["1",1,null,"",{},[],{"a":["{}"]},"$(mw.item)","\u0000"]`: true, `7`: false, `"a"`: false, `{"a":1}`: false,
	} {
		var value any
		if err := json.Unmarshal([]byte(list), &value); err != nil {
			t.Fatal(err)
		}
		w := mw.NewWorkflow("items")
		source.Step(w, "source", value)
		each.StepEachFrom(w, "each", "source")
		run := orPanic(w.Submit(t.Context(), client))
		if err := run.Wait(t.Context()); (err == nil) != isList || err != nil && !strings.Contains(err.Error(), "needs a list") {
			t.Errorf("%s: got %v", list, err)
		}
		if want, _ := value.([]any); len(want) > 0 {
			var got []any
			for item, err := range orPanic(each.Array(t.Context(), client, orPanic(run.StepID(t.Context(), "each")))).Results(t.Context()) {
				got = append(got, orPanic(item, err))
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

func TestTeardownNeedsAllOfItsSetups(t *testing.T) {
	k, mux, ran := mw.Define[string, mw.None]("teardown"), mw.NewMux(), make(chan string, 20)
	k.Do(mux, func(_ context.Context, name string) error {
		if name == "fail" {
			return mw.Permanent(errors.New("broken"))
		}
		ran <- name
		return nil
	})
	defer serve(mux)()
	w := mw.NewWorkflow("teardowns")
	k.Step(w, `"good"`, "")
	k.Step(w, "bad", "fail")
	k.Step(w, "allowed", "fail", mw.AllowFailure())
	k.StepEach(w, "whole", []string{""})
	k.StepEach(w, "partial", []string{"", "fail"})
	for name, options := range map[string][]mw.Option{
		"one":         {mw.After(`"good"`)},
		"two":         {mw.After(`"good"`, "whole")},
		"tolerant":    {mw.After(`"good"`, "allowed")},
		"reader":      {mw.AfterAny("bad")},
		"chained":     {mw.After("one")},
		"not-bad":     {mw.After("bad")},
		"not-mixed":   {mw.After(`"good"`, "bad")},
		"not-partial": {mw.After("partial")},
		"not-chained": {mw.After("not-bad")},
		"not-either":  {mw.After(`"good"`, "bad"), mw.If("false || true")},
	} {
		k.Step(w, name, name, append(options, mw.Finally())...)
	}
	if err := orPanic(w.Submit(t.Context(), client)).Wait(t.Context()); err == nil {
		t.Error("the workflow has succeeded")
	}
	var got []string
	for len(ran) > 0 {
		got = append(got, <-ran)
	}
	slices.Sort(got)
	if text := strings.TrimSpace(strings.Join(got, " ")); text != "chained one reader tolerant two" {
		t.Errorf("the teardowns %q ran", text)
	}
}

func TestFailedStepsHaveNoResult(t *testing.T) { testFailedStepsHaveNoResult(t, client, serve) }

func testFailedStepsHaveNoResult(t *testing.T, c *mw.Client, serve func(*mw.Mux) func()) {
	positive, read, mux := mw.Define[int, int]("positive"), mw.Define[int, mw.None]("read-gaps"), mw.NewMux()
	positive.Handle(mux, func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, mw.Permanent(errors.New("negative"))
		}
		return n, nil
	})
	read.Do(mux, func(ctx context.Context, _ int) error {
		if _, err := positive.StepResult(ctx, "one"); !errors.Is(err, mw.ErrNoResult) {
			t.Errorf("one: got %v", err)
		}
		for step, want := range map[string][]int{"some": {0, 2, 0, 4, 0}, "all": {0, 0}} {
			if got, err := positive.StepResults(ctx, step); !slices.Equal(got, want) || !errors.Is(err, mw.ErrNoResult) {
				t.Errorf("%s: got %v and %v, want %v and ErrNoResult", step, got, err, want)
			}
		}
		if got, err := positive.StepResultsByIndex(ctx, "some"); err != nil || !maps.Equal(got, map[int]int{2: 2, 4: 4}) {
			t.Errorf("by index: got %v and %v", got, err)
		}
		if got, err := mw.Define[int, *int]("optional").StepResults(ctx, "some"); err != nil || got[0] != nil || *got[1] != 2 {
			t.Errorf("pointers: got %v and %v", got, err)
		}
		for codec, want := range map[mw.Codec]error{gobCodec{}: mw.ErrNoResult, lengthCodec{}: nil} {
			if _, err := mw.Define[int, int]("encoded", mw.Encoding(codec)).StepResult(ctx, "one"); !errors.Is(err, want) {
				t.Errorf("%T: got %v, want %v", codec, err, want)
			}
		}
		_, err := positive.StepResult(ctx, "zero")
		return err
	})
	defer serve(mux)()
	w := mw.NewWorkflow("gaps")
	positive.Step(w, "zero", 0)
	positive.Step(w, "one", -1, mw.AllowFailure())
	positive.StepEach(w, "some", []int{-1, 2, -3, 4, -5}, mw.AllowFailure())
	positive.StepEach(w, "all", []int{-1, -2}, mw.AllowFailure())
	read.Step(w, "read", 0, mw.Finally())
	if err := orPanic(w.Submit(t.Context(), c)).Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
}
