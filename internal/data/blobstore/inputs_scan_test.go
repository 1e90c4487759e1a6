package blobstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/internal/data/blob"
)

// The expected values are those of "git check-ignore".
func TestIgnoreRules(t *testing.T) {
	for _, c := range []struct{ rules, ignored, kept string }{
		{"*.o", "a.o x/y/b.o d.o/", "a.oo"},
		{"key[-_]*.pem\ndump[[:digit:]]\n[]x]", "key_1.pem key-.pem dump7 ]", "key1.pem dumpx"},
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
		var rules ignoreRules
		rules.add(c.rules, ".")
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
		var rules ignoreRules
		if rules.add(text, "sub"); rules.excludes("other/"+name, true) {
			t.Errorf("the rules of a directory apply outside it")
		}
		rules.excludes("sub/"+name, false)
	})
}

func TestIgnoreRulesWithSpecialSlashes(t *testing.T) {
	for rule, name := range map[string]string{"[^/]*.pem": "a.pem", `a\/b`: "a/b", "[/-9]": "5", "a[+-/]": "a.", "a[/_]b": "a_b"} {
		var rules ignoreRules
		if rules.add(rule, "."); !rules.excludes(name, false) || rules.excludes("sub/"+name, false) {
			t.Errorf("%s must exclude only the top-level %s", rule, name)
		}
	}
}

func TestUTF16IgnoreFileIsRejected(t *testing.T) {
	dir := t.TempDir()
	check(t, os.WriteFile(dir+"/"+ignoreFile, []byte("\xff\xfea\x00"), 0o600))
	if new(ignoreRules).load(dir, ".") == nil {
		t.Error("the file was accepted")
	}
}

// The digest is the hash of the manifest that version 1.1.0 uploads, whatever the metadata is.
func TestDigestIgnoresMetadata(t *testing.T) {
	t.Chdir(t.TempDir())
	check(t, errors.Join(os.Mkdir("d", 0o700), os.WriteFile("d/a", nil, 0o700), os.Link("d/a", "d/b")))
	const manifest = `{"path":"d","mode":493}
{"path":"d/a","blob":"%[1]s","mode":493}
{"path":"d/b","blob":"%[1]s","mode":493}
`
	want := blob.Sum(fmt.Appendf(nil, manifest, blob.Sum(nil)))
	var s InputScanner
	check(t, s.Add(t.Context(), "d"))
	if set, err := s.Finish(); err != nil || set.Digest != want || set.Root.Ref == want || len(set.Files) != 1 {
		t.Errorf("got %+v, %v; want the digest %s", set, err, want)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestScanner(t *testing.T) {
	top := t.TempDir()
	for name, text := range map[string]string{
		"here/.mwignore": "*.tmp\n/src/cache/\nsrc", "here/src/.mwignore": "!keep.tmp", "here/src/run.py": "1", "here/src/a.tmp": "2", "here/src/keep.tmp": "3",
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
	var s InputScanner
	scan := func(paths ...string) (InputSet, error) {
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
	if err != nil || !slices.Equal(got, want) || len(set.Files) != 4 {
		t.Errorf("got %q with %d blobs, %v", got, len(set.Files), err)
	}
	if _, err := scan("data.csv", "../elsewhere/data.csv"); err == nil {
		t.Error("two different files with the same destination were accepted")
	}
}

func TestScannerRefusesEntriesThatWouldNotWork(t *testing.T) {
	t.Chdir(t.TempDir())
	outside, err := filepath.Abs("outside")
	check(t, errors.Join(err, os.WriteFile(outside, nil, 0o600)))
	link := func(target string) func(string) error {
		return func(name string) error { return os.Symlink(target, name) }
	}
	for dir, tt := range map[string]struct {
		create func(name string) error
		want   error
	}{
		"inside":   {link("."), nil},
		"dangling": {link("../nowhere"), nil},
		"system":   {link("/bin/sh"), nil},
		"relative": {link("../outside"), ErrUnusable},
		"absolute": {link(outside), ErrUnusable},
		"fifo":     {func(name string) error { return syscall.Mkfifo(name, 0o600) }, ErrUnusable},
	} {
		check(t, errors.Join(os.Mkdir(dir, 0o700), tt.create(dir+"/entry")))
		for s, want := range map[*InputScanner]error{{}: tt.want, {AllowsUnusable: true}: nil} {
			err := s.Add(t.Context(), dir)
			if err == nil {
				_, err = s.Finish()
			}
			if !errors.Is(err, want) {
				t.Errorf("%s, allowed: %t: got %v, want %v", dir, s.AllowsUnusable, err, want)
			}
		}
	}
}
