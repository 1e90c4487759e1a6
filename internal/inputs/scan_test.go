package inputs

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/blob"
)

// The expected values are those of "git check-ignore".
func TestIgnoreRules(t *testing.T) {
	for _, c := range []struct{ rules, ignored, kept string }{
		{"*.o", "a.o x/y/b.o d.o/", "a.oo"},
		{"/build", "build build/", "x/build"},
		{"build/", "build/ x/build/", "build"},
		{"doc/*.txt", "doc/a.txt", "x/doc/a.txt doc/y/a.txt"},
		{"**/logs", "logs a/b/logs", "logs2"},
		{"a/**/b", "a/b a/x/y/b", "a/xb"},
		{"a/**", "a/x a/x/y", "a/"},
		{"*.log\r\n!keep.log  \r\n", "a.log", "keep.log x/keep.log"},
		{"#x\n\\#y\n\\!z", "#y !z", "#x"},
		{"[!a]?\n[", "bx", "ax ["},
	} {
		rules := parseIgnore(c.rules, ".")
		for want, names := range map[bool]string{true: c.ignored, false: c.kept} {
			for name := range strings.FieldsSeq(names) {
				if path, isDir := strings.CutSuffix(name, "/"); rules.excludes(path, isDir) != want {
					t.Errorf("rules %q: excludes(%q) = %t", c.rules, name, !want)
				}
			}
		}
	}
}

func FuzzIgnoreRules(f *testing.F) {
	f.Add("a/**/b\n!*.c/", "a/x/b")
	f.Fuzz(func(t *testing.T, text, name string) {
		if parseIgnore(text, "sub").excludes("other/"+name, true) {
			t.Errorf("the rules of a directory apply outside it")
		}
		parseIgnore(text, ".").excludes(name, false)
	})
}

func TestScanner(t *testing.T) {
	top := t.TempDir()
	for name, text := range map[string]string{
		"here/.mwignore": "*.tmp\n/src/cache/", "here/src/.mwignore": "!keep.tmp", "here/src/run.py": "1", "here/src/a.tmp": "2", "here/src/keep.tmp": "3",
		"here/src/cache/x": "4", "here/deep/er/b.tmp": "1", "elsewhere/data.csv": "5", "here/data.csv": "6",
	} {
		path := filepath.Join(top, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(filepath.Join(top, "here"))
	if err := os.Symlink("/etc/hosts", "src/link"); err != nil {
		t.Fatal(err)
	}
	var warnings []string
	s := Scanner{Warn: func(text string) { warnings = append(warnings, text) }}
	scan := func(paths ...string) (Set, error) {
		for _, path := range paths {
			if err := s.Add(t.Context(), path); err != nil {
				t.Fatal(err)
			}
		}
		return s.Finish()
	}
	set, err := scan("src/", "./src/run.py", "deep/er/b.tmp", "../elsewhere/data.csv")
	if err != nil {
		t.Fatal(err)
	}
	r, _ := set.Root.Source()
	data, _ := io.ReadAll(r)
	m, err := blob.ParseManifest(data)
	var got []blob.Name
	for _, e := range m {
		got = append(got, e.Path)
	}
	want := []blob.Name{"data.csv", "deep", "deep/er", "deep/er/b.tmp", "src", "src/.mwignore", "src/keep.tmp", "src/link", "src/run.py"}
	if err != nil || !slices.Equal(got, want) || len(set.Files) != 4 || len(warnings) != 1 {
		t.Errorf("got %q with %d blobs and the warnings %q, %v", got, len(set.Files), warnings, err)
	}
	if _, err := scan("data.csv", "../elsewhere/data.csv"); err == nil {
		t.Error("two different files with the same destination were accepted")
	}
}
