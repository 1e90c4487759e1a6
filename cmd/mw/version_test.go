package main

import (
	"os"
	"path/filepath"
	"regexp"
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
	newest := regexp.MustCompile(`(?m)^## (\d\S*) - \d{4}-\d\d-\d\d$`).FindSubmatch(text)
	if newest == nil || string(newest[1]) != release {
		t.Errorf("CHANGELOG.md has %q as its newest version, version.go %s", newest, release)
	}
}
