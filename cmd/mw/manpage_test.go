package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEachCommandHasAManPage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man1")
	if err := writeManPages(newApp(), dir); err != nil {
		t.Fatal(err)
	}
	tests := []struct{ page, has string }{
		{"mw.1", "\\fBmw\\-submit\\fR(1)\nrun a command on some worker\n"},
		{"mw.1", "Exit codes: 0 success;"},
		{"mw-submit.1", ".SH \"NAME\"\nmw-submit \\- run a command on some worker\n"},
		{"mw-submit.1", "\\fB\\-\\-detach, \\-d\\fR\nprint the task's ID"},
		{"mw-server-members-add.1", "mw server members add [flags]"},
	}
	for _, tt := range tests {
		page, err := os.ReadFile(filepath.Join(dir, tt.page))
		if err != nil || !strings.Contains(string(page), tt.has) {
			t.Errorf("%s lacks %q (%v)", tt.page, tt.has, err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "mw-guard.1")); err == nil {
		t.Error("there is a page for a hidden command")
	}
}
