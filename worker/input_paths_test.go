package worker

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/filetree"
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

func TestWarningSaysWhetherTheWorkersFileDiffers(t *testing.T) {
	source := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(source, []byte("live"), 0o644); err != nil {
		t.Fatal(err)
	}
	here, elsewhere := filetree.FileID(source), "local 0 0 0 0,local 0 0 0 0"
	isIdentifiable := filetree.CompareFile(here, elsewhere) == filetree.OtherFile // false on FUSE, for example
	tests := []struct {
		name, id, uploaded string
		differs            bool
	}{
		{"changed after the upload", here, "old", false},
		{"equal copy on another host", elsewhere, "live", false},
		{"different file on another host", elsewhere, "mine", isIdentifiable},
		{"unidentified file of another size", "", "other", true},
		{"unidentified file, which is not read", "", "mine", false},
	}
	for _, tt := range tests {
		a := &attempt{spec: task.Spec{Argv: []string{"cat", source}, Inputs: &task.Inputs{ElementPaths: []string{source}}}}
		inputs := blob.Manifest{{Path: "log", Blob: blob.Sum([]byte(tt.uploaded)), Source: blob.Name(source), SourceID: tt.id}}
		if text := checkInputPaths(t.Context(), a, inputs); text == "" || strings.Contains(text, otherContentText) != tt.differs {
			t.Errorf("%s: warning %q", tt.name, text)
		}
	}
}

func TestOnlyNamedFilesAreCompared(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	const elsewhere = "local 0 0 0 0,local 0 0 0 0"
	if filetree.CompareFile(filetree.FileID(dir), elsewhere) != filetree.OtherFile {
		t.Skip("the file system does not identify its files")
	}
	inputs := blob.Manifest{{Path: "data", Source: blob.Name(dir), SourceID: elsewhere}}
	for _, f := range []struct{ name, uploaded string }{{"equal.txt", "live"}, {"other.csv", "mine"}} {
		name := filepath.Join(dir, f.name)
		if err := os.WriteFile(name, []byte("live"), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(name, time.Time{}, time.Unix(1e9, 123456789)); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		e := blob.NewEntry("data/"+f.name, info) // The size and the time are equal in both cases.
		e.Blob = blob.Sum([]byte(f.uploaded))
		inputs = append(inputs, e)
	}
	differs := func(ctx context.Context, line string) bool {
		spec := task.Spec{Shell: line, Env: map[string]string{"D": dir}, Inputs: &task.Inputs{ElementPaths: []string{dir}}}
		return strings.Contains(checkInputPaths(ctx, &attempt{spec: spec}, inputs), otherContentText)
	}
	check := func(when string) {
		for line, want := range map[string]bool{
			`grep -r x "$D"`:                       true,
			`cat "$D"/other.csv`:                   true,
			`cat "$D"/*.csv`:                       true,
			`cat "$D"/equal.txt $D/other.csv`:      true,
			`du "$D"/ > $(basename "$D").out`:      true,
			`cat "$D"/{equal.txt,other.csv}`:       true,
			`for f in a; do cat "$D"/$f.csv; done`: true,
			`cat "$D"/[!e]*`:                       true,
			`cat "$D"/[!o]*`:                       false,
			`cat "$D"/equal.txt`:                   false,
			`cat "$D"/*.txt`:                       false,
			`cat $(basename "$D")/other.csv`:       false,
		} {
			if got := differs(t.Context(), line); got != want {
				t.Errorf("%s: %s differs = %t, want %t", when, line, got, want)
			}
		}
	}
	check("equal times")
	inputs[1].Nanos, inputs[2].Nanos = 0, 0
	check("different times")

	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	if differs(stopped, `cat "$D"/equal.txt`) {
		t.Error("an interrupted comparison counts as a difference")
	}
}
