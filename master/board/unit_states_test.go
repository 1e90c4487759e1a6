package board

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// TestMain makes an unlisted transition fail whichever test causes it.
func TestMain(m *testing.M) {
	reportUnlisted = func(_ *eventLog, from, to state) {
		panic(fmt.Sprintf("the transition from %s to %s is not listed in unit_states.go", from, to))
	}
	m.Run()
}

func TestUnlistedTransitionIsReportedOncePerTerm(t *testing.T) {
	strict := reportUnlisted
	defer func() { reportUnlisted = strict }()
	reportUnlisted = (*eventLog).addUnlisted

	s := newSim(t)
	r := s.b.add(Unit{Task: 1})
	for range 2 {
		s.startTerm()
		for range 3 {
			s.b.units.setState(r, ended)
			s.b.units.setState(r, held)
		}
		want := News{Kind: UnlistedTransition, Why: "ended to held"}
		if news := s.b.TakeNews(); len(news) != 1 || news[0] != want || r.state != held {
			t.Fatalf("state %s, events %+v; want held and %+v", r.state, news, want)
		}
	}
}

func TestDocListsTransitions(t *testing.T) {
	var want strings.Builder
	for from := range stateCount {
		fmt.Fprintf(&want, "//\t%-13s", from)
		for to := range stateCount {
			if to != from && transitions[from].has(to) {
				fmt.Fprint(&want, " ", to)
			}
		}
		want.WriteString("\n")
	}
	if doc, err := os.ReadFile("doc.go"); err != nil || !strings.Contains(string(doc), want.String()) {
		t.Errorf("doc.go (error: %v) must contain:\n%s", err, &want)
	}
}
