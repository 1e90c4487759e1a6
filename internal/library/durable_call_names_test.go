package library_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

// naming submits one child per call, waits for it, and sleeps. A call has the form NAME=ARGUMENT, or only an argument.
func naming(rule func(context.Context) context.Context, calls string) declaredFunc {
	return func(d *declaredTest, ctx context.Context) (results string, _ error) {
		for call := range strings.FieldsSeq(calls) {
			var options []mw.Option
			if name, arg, isNamed := strings.Cut(call, "="); isNamed {
				call, options = arg, []mw.Option{mw.CallName(name)}
			}
			child, err := d.child.Submit(rule(ctx), d.Client(), call, options...)
			if err != nil {
				return "", err
			}
			result, err := child.Wait(ctx)
			if err != nil {
				return "", err
			}
			results += result
		}
		return results, mw.Sleep(ctx, "nap", time.Minute)
	}
}

func TestNamedChildrenAfterADeployment(t *testing.T) {
	const shared, other = "several calls have this name", "use mw.MatchByOrder, which repeats no work"
	long := strings.Repeat("n", 199)
	tests := []struct {
		name, before, after string
		rule                func(context.Context) context.Context
		want, children      string
	}{
		{"changed arguments", "x=a y=b", "x=c y=d", strictly, "ab <nil>", "a b"},
		{"swapped arguments", "x=a y=b", "y=a x=b", strictly, "ba <nil>", "a b"},
		{"added call", "x=a", "y=a x=b", strictly, "aa <nil>", "a a"},
		{"long names", long + "x=a " + long + "y=b", long + "y=c " + long + "x=d", strictly, "ba <nil>", "a b"},
		{"added names", "a b", "x=a y=b z=c", strictly, "abc <nil>", "a b c"},
		{"added name with other arguments", "a", "x=b", strictly, other, "a"},
		{"added name by order", "a", "x=b", mw.MatchByOrder, "a <nil>", "a"},
		{"removed name", "x=a", "a", strictly, other, "a"},
		{"removed name by order", "x=a", "a", mw.MatchByOrder, "a <nil>", "a"},
		{"no name", "a", "b", strictly, "mw.CallName", "a"},
		{"shared name", "x=a x=b", "x=b x=a x=c", strictly, "bac <nil>", "a b c"},
		{"shared name with other arguments", "x=a x=b", "x=a x=c", strictly, shared, "a b"},
		{"shared name with one entry", "x=a", "x=b x=a", strictly, shared, "a"},
		{"shared name by order", "x=a x=b", "x=c x=d", mw.MatchByOrder, "ab <nil>", "a b"},
		{"shared name by arguments", "x=a", "x=b x=a", mw.MatchByArguments, "ba <nil>", "a b"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testDeclared(t, naming(strictly, tt.before), func(d *declaredTest) {
				d.redeploy(naming(tt.rule, tt.after))
				var log []string
				for arg := range strings.FieldsSeq(tt.children) {
					log = append(log, "child "+arg)
				}
				d.expect(tt.want, log...)
			})
		})
	}
}

// namingGroups submits a named batch, array and workflow with the arguments.
func namingGroups(batch, elements []string, step string) declaredFunc {
	return func(d *declaredTest, ctx context.Context) (results string, _ error) {
		children, err := d.child.SubmitMany(ctx, d.Client(), batch, mw.CallName("batch"))
		if err != nil {
			return "", err
		}
		if results, err = children[0].Wait(ctx); err != nil {
			return "", err
		}
		array, err := plainChild.SubmitArray(ctx, d.Client(), elements, mw.CallName("array"))
		if err != nil {
			return "", err
		}
		for result, err := range array.Results(ctx) {
			if err != nil {
				return "", err
			}
			results += result
		}
		w := mw.NewWorkflow("flow")
		d.child.Step(w, "only", step)
		run, err := w.Submit(ctx, d.Client(), mw.CallName("workflow"))
		if err == nil {
			err = run.Wait(ctx)
		}
		if err != nil {
			return "", err
		}
		return results, mw.Sleep(ctx, "nap", time.Minute)
	}
}

func TestNamedGroupsAfterADeployment(t *testing.T) {
	for want, after := range map[string]declaredFunc{
		"ab <nil>":                namingGroups([]string{"x"}, []string{"y"}, "z"),
		"1 tasks instead of 2":    namingGroups([]string{"x", "y"}, []string{"b"}, "c"),
		"1 elements instead of 2": namingGroups([]string{"a"}, []string{"x", "y"}, "c"),
	} {
		testDeclared(t, namingGroups([]string{"a"}, []string{"b"}, "c"), func(d *declaredTest) {
			d.Advance(10 * time.Second)
			d.redeploy(after)
			d.expect(want, "child a", "child b", "child c")
		})
	}
}

func TestCallNameBelongsToASubmit(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		plain := mw.Define[string, string]("plain")
		if _, err := plain.Submit(t.Context(), q.Client(), "", mw.CallName("x")); err != nil {
			t.Errorf("a submit outside a durable function: %v", err)
		}
		_, ofKind := mw.Define[string, string]("named", mw.CallName("x")).Submit(t.Context(), q.Client(), "")
		w := mw.NewWorkflow("flow")
		plain.Step(w, "only", "", mw.CallName("x"))
		_, ofStep := w.Submit(t.Context(), q.Client())
		for _, err := range []error{ofKind, ofStep} {
			if err == nil || !strings.Contains(err.Error(), "identifies one submit") {
				t.Errorf("got %v, want a refusal", err)
			}
		}
	})
}
