package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestVersionNamesTheCommitUnlessItIsTheRelease(t *testing.T) {
	tests := []struct{ module, want string }{
		{"v" + release, release},
		{"v0.0.0-20261224104457-a30d644f0c1b", release + "+ga30d644f0c1b"},
		{"v1.0.1-0.20261224104457-a30d644f0c1b+dirty", release + "+ga30d644f0c1b.dirty"},
		{"(devel)", release + "+devel"}, // built without git
		{"", release + "+devel"},
	}
	for _, tt := range tests {
		if got := versionOf(tt.module); got != tt.want {
			t.Errorf("versionOf(%q) = %s, want %s", tt.module, got, tt.want)
		}
	}
}

// The changelog's newest version matches the release constant.
func TestChangelogHasTheRelease(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	want := regexp.QuoteMeta(release) + ` - \d{4}-\d\d-\d\d`
	if next, ok := strings.CutSuffix(release, "-dev"); ok {
		want = regexp.QuoteMeta(next) + " - Unreleased"
	}
	newest := regexp.MustCompile(`(?m)^## .*`).Find(text)
	if !regexp.MustCompile("^## " + want + "$").Match(newest) {
		t.Errorf("the first section of CHANGELOG.md is %q, but version.go has %s", newest, release)
	}
}

// The Helm chart has the release's version.
func TestChartHasTheRelease(t *testing.T) {
	chart := string(readDeployed(t, "helm/Chart.yaml"))
	for _, field := range []string{"version", "appVersion"} {
		if line := field + ": " + release; !strings.Contains(chart, "\n"+line+"\n") {
			t.Errorf("deploy/helm/Chart.yaml lacks the line %q", line)
		}
	}
}
