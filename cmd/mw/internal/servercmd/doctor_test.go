package servercmd

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops/doctor"
)

func TestRepeatedFindingsAreCollapsed(t *testing.T) {
	var r doctor.Report
	for range 100 {
		r.Findings = append(r.Findings, doctor.Finding{Check: "files", Text: "w may open only 3", Do: "ulimit -n"})
	}
	r.Findings = append(r.Findings, doctor.Finding{Check: "paused", Text: "queue a is paused", Do: "mw queue resume a"})
	text := reportText(r, false, 0)
	if n := strings.Count(text, "\n"); n != 2*maxPerCheck+1+2 || !strings.Contains(text, "… 95 more like these (-o json)\npaused ") {
		t.Errorf("%d lines:\n%s", n, text)
	}
}

func TestFindingsFitATerminal(t *testing.T) {
	r := doctor.Report{Findings: []doctor.Finding{{Check: "server", Text: strings.Repeat("word ", 30), Do: strings.Repeat("type ", 30)}}}
	for line := range strings.Lines(reportText(r, false, 60)) {
		if len([]rune(line)) > 61 {
			t.Errorf("too long: %s", line)
		}
	}
}
