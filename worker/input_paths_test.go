package worker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/dirid"
	"github.com/mwqueue/mw/task"
)

func TestCommandMentionsOnlyWholePaths(t *testing.T) {
	env := map[string]string{"MW_ARG_1": "/srv/my log"}
	tests := []struct {
		line, path string
		want       bool
	}{
		{`gzip < "${MW_ARG_1}"`, "/srv/my log", true},
		{`gzip < "${MW_ARG_1}"`, "my log", false},
		{`cat /srv/log`, "log", false},
		{`cat log.gz`, "log", false},
		{`cat ./log`, "log", true},
		{`cat ../log`, "log", false},
		{`sort --from='/srv/dir/a'`, "/srv/dir/", true},
		{`date > log`, "log", false},
		{`date > log; cat log`, "log", true},
		{`true`, "/", false},
	}
	for _, tt := range tests {
		if got := newCommandText(task.Spec{Shell: tt.line, Env: env}).mentions(tt.path); got != tt.want {
			t.Errorf("%s mentions %q = %v, want %v", tt.line, tt.path, got, tt.want)
		}
	}
}

func TestOnlyAnotherHostsDifferentFileFailsAnElement(t *testing.T) {
	source := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(source, []byte("live"), 0o644); err != nil {
		t.Fatal(err)
	}
	here, elsewhere := dirid.OfFile(source), "local 0 0 0 0,local 0 0 0 0"
	isIdentifiable := dirid.Compare(here, elsewhere) == dirid.Other // false on FUSE, for example
	tests := []struct {
		name, id, uploaded string
		differs, fails     bool
	}{
		{"changed after the upload", here, "old", false, false},
		{"equal copy on another host", elsewhere, "live", false, false},
		{"different file on another host", elsewhere, "mine", true, isIdentifiable},
		{"unidentified file", "", "mine", true, false},
	}
	for _, tt := range tests {
		a := &attempt{spec: task.Spec{Argv: []string{"cat", source}, Inputs: &task.Inputs{ElementPaths: []string{source}}}}
		inputs := blob.Manifest{{Path: "log", Blob: blob.Sum([]byte(tt.uploaded)), Source: blob.Name(source), SourceID: tt.id}}
		text, err := checkInputPaths(t.Context(), a, inputs)
		if err != nil {
			text = err.Error()
		}
		if text == "" || errors.Is(err, errOtherFile) != tt.fails || strings.Contains(text, errOtherFile.Error()) != tt.differs {
			t.Errorf("%s: message %q, error %v", tt.name, text, err)
		}
	}
}
