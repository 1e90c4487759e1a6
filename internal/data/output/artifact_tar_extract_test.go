package output

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// An action is an empty reader that calls a function when it is read.
type action func()

func (a action) Read([]byte) (int, error) { a(); return 0, io.EOF }

// Several commands can fetch into one directory, and any of them can be killed.
func TestConcurrentDownloadsShareADirectory(t *testing.T) {
	for _, overwrite := range []bool{false, true} {
		dir := t.TempDir()
		save := func(name string, midway action) {
			content := io.MultiReader(strings.NewReader(name), midway, strings.NewReader(name))
			list := func(func(File) error) error { return nil }
			read := func(each func(File, io.Reader) error) error { return each(File{Path: name, Mode: 0o644}, content) }
			if err := SaveFiles(dir, overwrite, list, read, func(File, error) {}); err != nil {
				t.Errorf("overwrite %v: save %s: %v", overwrite, name, err)
			}
		}
		save("a", func() {
			if _, err := os.Stat(filepath.Join(dir, "a")); err == nil {
				t.Errorf("overwrite %v: a partial file has the final name", overwrite)
			}
			save("b", func() {})
		})
		for _, name := range []string{"a", "b"} {
			if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != name+name {
				t.Errorf("overwrite %v: %s has %q, %v", overwrite, name, got, err)
			}
		}
	}
}

func TestUnsafeLinksChangeNothing(t *testing.T) {
	dir := t.TempDir()
	read := func(each func(File, io.Reader) error) (err error) {
		for _, f := range []File{
			{Path: "mine", Mode: 0o600},
			{Path: "d", Mode: os.ModeDir | 0o700},
			{Path: "d/self", Mode: os.ModeSymlink, Link: "."},
			{Path: "d/self/../up", Mode: os.ModeSymlink, Link: ".."},
			{Path: "mine", Mode: os.ModeSymlink, Link: "d/self/../../outside"},
		} {
			err = errors.Join(err, each(f, strings.NewReader("")))
		}
		return err
	}
	if err := SaveFiles(dir, true, nil, read, func(File, error) {}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "mine")); err != nil {
		t.Errorf("a skipped link has removed a file: %v", err)
	}
	if _, err := os.Lstat(filepath.Join(dir, "up")); err == nil {
		t.Error("a link points outside the directory")
	}
}

func TestTruncatedArchiveIsAnError(t *testing.T) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "a"}), w.WriteHeader(&tar.Header{Name: "b"}), w.Close()); err != nil {
		t.Fatal(err)
	}
	for n := range archive.Len() + 1 {
		err := ReadFiles(bytes.NewReader(archive.Bytes()[:n]), func(File, io.Reader) error { return nil })
		if (err == nil) != (n == archive.Len()) {
			t.Errorf("%d of %d bytes: got %v", n, archive.Len(), err)
		}
	}
}
