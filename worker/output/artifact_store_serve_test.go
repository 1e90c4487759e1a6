package output

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// scratch creates a directory with the kinds of files that a command may leave.
func scratch(t *testing.T, name string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), name)
	err := errors.Join(
		os.MkdirAll(filepath.Join(dir, "sub"), 0o750),
		os.WriteFile(filepath.Join(dir, "sub", "out.png"), []byte("picture"), 0o640),
		os.Chmod(filepath.Join(dir, "sub"), 0o750), // override the umask
		os.Chmod(filepath.Join(dir, "sub", "out.png"), 0o640),
		os.WriteFile(filepath.Join(dir, "empty"), nil, 0o600),
		os.Symlink("/etc/passwd", filepath.Join(dir, "link")),
		syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestFilesAreKeptAndServed(t *testing.T) {
	s := testStore(t)
	s.cfg.Total = 1 << 20
	s.SetTree("t")
	a := Attempt{"t", "task-0000000001", 1}
	dir := scratch(t, "one")
	if n, err := s.KeepFiles(t.Context(), a, dir); n != 3 || err != nil {
		t.Fatalf("%d files kept, %v, want 3", n, err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the directory is still there: %v", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /files/{task}/{attempt}", s.getFiles)
	get := func(query, part string) []byte {
		r := httptest.NewRequest(http.MethodGet, "/files/task-0000000001/1"+query, nil)
		r.Header.Set("Range", part)
		rw := httptest.NewRecorder()
		mux.ServeHTTP(rw, r)
		return rw.Body.Bytes()
	}
	whole := get("", "")
	want := []string{"empty 600 0 0 ", "link 777 0 0 /etc/passwd", "sub/ 750 0 0 ", "sub/out.png 640 7 7 "}
	if got := entries(t, whole); !slices.Equal(got, want) {
		t.Errorf("archive = %q, want %q", got, want)
	}
	want[3] = "sub/out.png 640 7 0 "
	if got := entries(t, get("?list=1", "")); !slices.Equal(got, want) {
		t.Errorf("list = %q, want %q", got, want)
	}
	for from := 1; from < len(whole); from += 5 {
		if rest := get("", fmt.Sprintf("bytes=%d-", from)); !bytes.Equal(rest, whole[from:]) {
			t.Fatalf("the rest from %d on has %d bytes, want %d, or they differ", from, len(rest), len(whole)-from)
		}
	}
}

// Resuming near the end of a large archive must not delay the response header, or the client would
// time out.
func TestResumedArchiveSkipsEarlierFiles(t *testing.T) {
	s := testStore(t)
	s.cfg.Total = 2 << 30
	s.SetTree("t")
	a := Attempt{"t", "task-0000000001", 1}
	dir := scratch(t, "large")
	large := filepath.Join(dir, "a")
	if err := errors.Join(os.WriteFile(large, nil, 0o600), os.Truncate(large, 1<<30)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.KeepFiles(t.Context(), a, dir); err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /files/{task}/{attempt}", s.getFiles)
	r := httptest.NewRequest(http.MethodGet, "/files/task-0000000001/1", nil)
	r.Header.Set("Range", fmt.Sprintf("bytes=%d-", 1<<30))
	rw := &flushRecorder{ResponseRecorder: httptest.NewRecorder()}
	mux.ServeHTTP(rw, r)
	if rw.Code != http.StatusPartialContent || rw.had != 0 || !rw.Flushed {
		t.Errorf("answer %d, flushed %v after %d bytes", rw.Code, rw.Flushed, rw.had)
	}
	if !bytes.Contains(rw.Body.Bytes(), []byte("picture")) {
		t.Error("the last file is missing")
	}
}

// flushRecorder records the length of the body at the first flush.
type flushRecorder struct {
	*httptest.ResponseRecorder
	had int
}

func (f *flushRecorder) Flush() {
	if !f.Flushed {
		f.had = f.Body.Len()
	}
	f.ResponseRecorder.Flush()
}

// entries describes each file in an archive: name, permissions, size, content length and link
// target.
func entries(t *testing.T, archive []byte) (all []string) {
	t.Helper()
	r := tar.NewReader(bytes.NewReader(archive))
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		size := h.PAXRecords[task.SizeRecord]
		if size == "" {
			size = fmt.Sprint(h.Size)
		}
		data, _ := io.ReadAll(r)
		all = append(all, fmt.Sprintf("%s %o %s %d %s", h.Name, h.Mode, size, len(data), h.Linkname))
	}
}

func TestEmptyScratchDirectoriesAndSpecialFilesAreNotKept(t *testing.T) {
	s := testStore(t)
	a := Attempt{"t", "task-0000000001", 1}
	for name, leave := range map[string]func(dir string) error{
		"empty":   func(string) error { return nil },
		"a pipe":  func(dir string) error { return syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600) },
		"nothing": os.Remove,
		"a link":  func(dir string) error { return errors.Join(os.Remove(dir), os.Symlink(t.TempDir(), dir)) },
	} {
		dir := filepath.Join(t.TempDir(), "scratch")
		if err := errors.Join(os.Mkdir(dir, 0o700), leave(dir)); err != nil {
			t.Fatal(err)
		}
		n, err := s.KeepFiles(t.Context(), a, dir)
		if _, statErr := os.Lstat(dir); n != 0 || err != nil || !os.IsNotExist(statErr) {
			t.Errorf("%s: %d kept, %v; directory: %v", name, n, err, statErr)
		}
	}
}

// Files share the quota with output, and the oldest are removed first.
func TestFilesArePruned(t *testing.T) {
	s := testStore(t)
	s.cfg.Total = 26 << 10 // room for the files, but not for the files and an output
	old, recent := Attempt{"t", "task-0000000001", 1}, Attempt{"t", "task-0000000002", 1}
	if _, err := s.KeepFiles(t.Context(), old, scratch(t, "old")); err != nil {
		t.Fatal(err)
	}
	past := time.Now().Add(-time.Hour)
	if err := os.Chtimes(s.Path(old, filesStream), past, past); err != nil {
		t.Fatal(err)
	}
	if err := s.Write(recent, "stdout", []byte("hello")); err != nil {
		t.Fatal(err)
	}
	// Left by a crashed worker.
	if err := os.MkdirAll(filepath.Join(s.cfg.Dir, "t.task-0000000003.1.part", "sub"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(filepath.Join(s.cfg.Dir, "t.task-0000000003.1.part"), past, past); err != nil {
		t.Fatal(err)
	}
	s.prune(time.Now())
	names, err := os.ReadDir(s.cfg.Dir)
	if err != nil || len(names) != 1 || names[0].Name() != "t.task-0000000002.1.stdout" {
		t.Errorf("left = %v, %v", names, err)
	}
}

// copyTree is used when the shared directory is on another file system.
func TestCopyIsLikeTheOriginal(t *testing.T) {
	from, to := scratch(t, "from"), filepath.Join(t.TempDir(), "to")
	if err := os.Link(from+"/empty", from+"/sub/linked"); err != nil {
		t.Fatal(err)
	}
	if err := copyTree(t.Context(), from, to); err != nil {
		t.Fatal(err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := copyTree(over, from, filepath.Join(t.TempDir(), "late")); !errors.Is(err, context.Canceled) {
		t.Errorf("copyTree with a cancelled context = %v, want context.Canceled", err)
	}
	archive := func(dir string) []byte {
		root, err := os.OpenRoot(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer root.Close()
		var b bytes.Buffer
		if err := writeTar(&b, root, tarOptions{metadata: true}); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	if got, want := archive(to), archive(from); !bytes.Equal(got, want) || len(entries(t, got)) != 5 {
		t.Errorf("copy = %q, want %q with the same times and hard links", entries(t, got), entries(t, want))
	}
}

// A command that runs as another user must not be able to read one of the worker's files by
// hard-linking it.
func TestFilesThatTheCommandCouldNotReadAreLeftOut(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("not tested: only root can run commands as another user")
	}
	dir, to := t.TempDir(), filepath.Join(t.TempDir(), "to")
	theirs := filepath.Join(dir, "theirs")
	err := os.Mkdir(theirs, 0o700)
	for name, mode := range map[string]os.FileMode{"secret": 0o600, "public": 0o604, "group": 0o640, "own": 0o600} {
		path, link := filepath.Join(dir, name), filepath.Join(theirs, name)
		err = errors.Join(err, os.WriteFile(path, nil, 0o600), os.Chmod(path, mode), os.Link(path, link))
	}
	if err = errors.Join(err, os.Lchown(filepath.Join(theirs, "own"), 64123, 0), os.Lchown(theirs, 64123, 64124)); err != nil {
		t.Fatal(err)
	}
	if err := copyTree(t.Context(), theirs, to); err != nil {
		t.Fatal(err)
	}
	names := func(dir string, list bool) (found []string) {
		root, err := os.OpenRoot(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer root.Close()
		var b bytes.Buffer
		if err := writeTar(&b, root, tarOptions{list: list}); err != nil {
			t.Fatal(err)
		}
		for r := tar.NewReader(&b); ; {
			h, err := r.Next()
			if err != nil {
				return found
			}
			found = append(found, h.Name)
		}
	}
	want := []string{"own", "public"}
	for _, got := range [][]string{names(theirs, false), names(theirs, true), names(to, false)} {
		if !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// Read-only directories are made writable, so that a non-root worker can remove them.
func TestTreeWithoutPermissionsIsRemoved(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "scratch")
	outside := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "a", "b", "c"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(outside, filepath.Join(dir, "a", "link")); err != nil {
		t.Fatal(err)
	}
	closed := []string{filepath.Join(dir, "a", "b", "c"), filepath.Join(dir, "a", "b"), filepath.Join(dir, "a"), dir, outside}
	for _, path := range closed {
		if err := os.Chmod(path, 0o500); err != nil {
			t.Fatal(err)
		}
	}
	makeWritable(dir)
	for _, path := range closed {
		want := os.FileMode(0o700)
		if path == outside {
			want = 0o500
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v, want %v", path, info.Mode(), err, want)
		}
	}
	if err := RemoveTree(dir); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("%s is there: %v", dir, err)
	}
}
