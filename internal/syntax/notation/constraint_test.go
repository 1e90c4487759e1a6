package notation

import (
	"strings"
	"testing"
)

var worker = ConstraintWorker{Name: "w1", Host: "n7.lab", Labels: map[string]string{"gpu": "a100", "ib": "yes"}}

func TestMatches(t *testing.T) {
	for expression, want := range map[string]bool{
		"": true, "a100": true, "ib": true, "v100": false, "gpu=a100": true, "gpu=v100": false, "ib=a100": false,
		"node=w1": true, "node=n7": true, "node=n7.lab": true, "node=w2": false, "w1": false,
		"a100&ib": true, "a100,eth": false, "v100 | a100": true, "!ib": false, "!(node=w2|node=w3)": true,
		"ib|v100&eth": false, "ib|(v100&eth)": true, "ib&": false,
		AllConstraints("v100|a100", "", AnyNode([]string{"w2", "w1"})): true, AllConstraints("eth", "ib|a100"): false,
	} {
		if got := MatchesConstraint(expression, worker); got != want {
			t.Errorf("Matches(%q) = %v, want %v", expression, got, want)
		}
	}
}

func TestCheckRejects(t *testing.T) {
	for _, expression := range []string{"a&", "|a", "(a", "a)", "a b", "()", "=a", "[a|b]", "a*2", strings.Repeat("!", 99) + "a", strings.Repeat("a", MaxConstraintLength+1)} {
		if CheckConstraint(expression) == nil {
			t.Errorf("Check(%.20q) = nil", expression)
		}
	}
}

func FuzzNegation(f *testing.F) {
	f.Add("(a100|b)&!node=w2")
	f.Fuzz(func(t *testing.T, expression string) {
		negated := "!(" + expression + ")"
		if CheckConstraint(expression) == nil && CheckConstraint(negated) == nil && MatchesConstraint(expression, worker) == MatchesConstraint(negated, worker) {
			t.Errorf("%q and its negation have the same value", expression)
		}
	})
}
