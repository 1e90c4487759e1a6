package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/mwqueue/mw"
)

var (
	perform = mw.Define[string, string]("go-perform") // logs its argument, and returns the last word
	split   = mw.Define[[]string, []string]("go-split")
	count   = mw.Define[int, int]("go-count")
	join    = mw.Define[struct{}, string]("go-join")
)

// newReport returns a workflow whose steps log the given name. The step "join" returns "users orders, 0 of none".
func newReport(name string) *mw.Workflow {
	w := mw.NewWorkflow(name)
	perform.Step(w, "setup", name+" setup")
	split.Step(w, "list", []string{name + " users", name + " orders"}, mw.After("setup"))
	perform.StepEachFrom(w, "copy", "list")
	split.Step(w, "nil", nil)
	perform.StepEachFrom(w, "none", "nil")
	count.Step(w, "count", 12)
	perform.Step(w, "small", name+" small", mw.After("count"), mw.If("int(steps.count.result) < 10"))
	perform.Step(w, "large", name+" large", mw.After("count"), mw.If(`steps.count.result > "9"`))
	join.Step(w, "join", struct{}{}, mw.After("copy", "none"))
	perform.Step(w, "teardown", name+" teardown", mw.Finally(), mw.After("setup"))
	perform.Step(w, "unused-teardown", name+" unused-teardown", mw.Finally(), mw.After("small"))
	return w
}

func handleReport(mux *mw.Mux) {
	perform.Handle(mux, func(_ context.Context, line string) (string, error) {
		return line[strings.LastIndex(line, " ")+1:], logStep(line)
	})
	split.Handle(mux, func(_ context.Context, items []string) ([]string, error) { return items, nil })
	count.Handle(mux, func(_ context.Context, n int) (int, error) { return n, nil })
	join.Handle(mux, func(ctx context.Context, _ struct{}) (string, error) {
		copied, err := perform.StepResults(ctx, "copy")
		if err != nil {
			return "", err
		}
		none, err := perform.StepResults(ctx, "none")
		return fmt.Sprintf("%s, %d of none", strings.Join(copied, " "), len(none)), err
	})
}
