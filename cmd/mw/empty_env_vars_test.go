package main

import (
	"strings"
	"testing"
)

// An environment variable that is set to the empty string does not set its flag.
func TestLongEmptyVariablesAreNotSet(t *testing.T) {
	variables := 0
	for _, line := range offers() {
		variable, rest, isVariable := strings.Cut(line, "=")
		if !isVariable || strings.Contains(variable, " ") {
			continue
		}
		variables++
		_, command, _ := strings.Cut(rest, " ")
		want := "the variable sets nothing"
		if variable == "MW_ZK_HISTORY" {
			want = "" // an empty value disables the history
		}
		if got := take(t, strings.Fields(variable+"= "+command)); got != want {
			t.Errorf("%s= %s: %q, want %q", variable, command, got, want)
		}
	}
	if variables < 100 {
		t.Errorf("only %d variables found", variables)
	}
}

func TestHelpNamesAnEmptyVariable(t *testing.T) {
	t.Setenv("MW_SERVER_DATA", "")
	var help strings.Builder
	app := newApp()
	app.Writer = &help
	if err := app.Run([]string{"mw", "server", "--help"}); err != nil || !strings.Contains(help.String(), "[$MW_SERVER_DATA]") {
		t.Errorf("%v, help:\n%s", err, &help)
	}
}
