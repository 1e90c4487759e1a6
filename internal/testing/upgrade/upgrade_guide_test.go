package upgrade_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The upgrade guide may ask for a change only where the release's result was wrong. Each row of its table of changes
// therefore has a test, TestInteropUpgradeGuide…, that runs a program with the release and with the working tree.

// guideUses returns the first cell of each row in the guide's table of changes for programs of 1.2.0.
func guideUses(t *testing.T) []string {
	t.Helper()
	guide := string(must(os.ReadFile("../../../docs/operations/upgrades/1.3.md"))(t))
	_, rest, found := strings.Cut(guide, "| Use | Wrong result in 1.2.0 | Change |\n|---|---|---|\n")
	if !found {
		t.Fatal("the upgrade guide has no table of changes for programs of 1.2.0")
	}
	table, _, _ := strings.Cut(rest, "\n\n")
	var uses []string
	for row := range strings.Lines(table) {
		use, _, _ := strings.Cut(strings.TrimPrefix(row, "| "), " | ")
		uses = append(uses, use)
	}
	return uses
}

// guideRow names the row that a test demonstrates, by a phrase of its first cell, and returns that cell.
func guideRow(t *testing.T, phrase string) string {
	t.Helper()
	uses := slices.DeleteFunc(guideUses(t), func(use string) bool { return !strings.Contains(use, phrase) })
	if len(uses) != 1 {
		t.Fatalf("%d rows of the upgrade guide contain %q, want 1", len(uses), phrase)
	}
	return uses[0]
}

func TestEveryChangeInTheUpgradeGuideHasATest(t *testing.T) {
	call := regexp.MustCompile(`(?m)^\tguideRow\(t, "(.+)"\)$`)
	tested := make(map[string]bool)
	for _, name := range must(filepath.Glob("upgrade_guide_*_test.go"))(t) {
		for _, match := range call.FindAllStringSubmatch(string(must(os.ReadFile(name))(t)), -1) {
			tested[guideRow(t, match[1])] = true
		}
	}
	for _, use := range guideUses(t) {
		if !tested[use] {
			t.Errorf("no test shows the release's wrong result for %q", use)
		}
	}
}
