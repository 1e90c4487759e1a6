package upgrade_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/client"
)

var record = flag.String("record", "", "run the release `COMMIT` and write its recordings to testdata")

// recording reports whether the tests write testdata instead of checking against it.
func recording() bool { return *record != "" }

// A recorded value is the name of a release whose recordings are in testdata.
type recorded string

// forEachRecording runs a test in parallel for each of the releases. With -record, it runs the
// test only for the release that is being recorded.
func forEachRecording(t *testing.T, releases []string, test func(*testing.T, recorded)) {
	t.Parallel()
	for _, release := range releases {
		if !recording() || release == *record {
			t.Run(release, func(t *testing.T) {
				t.Parallel()
				test(t, recorded(release))
			})
		}
	}
}

// withRecording returns the given releases, except those for which unchanged_formats.txt lists the named recording.
func withRecording(name string, commits []string) []string {
	return slices.DeleteFunc(slices.Clone(commits), func(commit string) bool {
		return slices.Contains(unchangedFormats, commit+" "+name)
	})
}

// binary returns the binary under test: the release's with -record, otherwise the working tree's.
func (r recorded) binary(t *testing.T) string {
	t.Helper()
	if recording() {
		return binaryOf(t, string(r))
	}
	return current
}

// program returns the binary of a command in the directory program, with the library under test. All tests share it.
func (r recorded) program(t *testing.T, name string) string {
	t.Helper()
	linking.Lock()
	defer linking.Unlock()
	shared := filepath.Join(programDir, name)
	if _, err := os.Stat(shared); err == nil {
		return shared
	}
	workspace := must(filepath.Abs("program/go.work"))(t)
	if recording() {
		workspace = releaseWorkspace(t, string(r), "program")
	}
	install(t, buildProgram(t, workspace, name), shared)
	return shared
}

var (
	linking    sync.Mutex // protects the files in programDir
	programDir string     // exists while the tests run
)

func (r recorded) path(name string) string { return filepath.Join("testdata", string(r), name) }

func (r recorded) text(t *testing.T, name string) string {
	t.Helper()
	return string(must(os.ReadFile(r.path(name)))(t))
}

func (r recorded) lines(t *testing.T, name string) []string {
	t.Helper()
	return strings.Split(r.text(t, name), "\n")
}

func (r recorded) write(t *testing.T, name, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(r.path(name)), 0o755))
	check(t, os.WriteFile(r.path(name), []byte(text), 0o644))
}

// TestRecordOutboxTable records an outbox table. TestReleasedTableIsRelayed writes and checks that table
// in the module that has the database drivers.
func TestRecordOutboxTable(t *testing.T) {
	if !slices.Contains(withRecording("outbox.sqlite", releases), *record) {
		t.Skip("runs only with -record, for a release that has changed the table")
	}
	const module = "../outboxtest/databases"
	file := must(filepath.Abs(recorded(*record).path("outbox.sqlite")))(t)
	check(t, os.RemoveAll(file))
	write := exec.Command("go", "test", "-vet=off", "-gcflags=modernc.org/...=-N -l -dwarf=false", "-run", "^TestReleasedTable", "-record", file)
	write.Dir, write.Env = module, append(os.Environ(), "GOWORK="+releaseWorkspace(t, *record, module))
	if out, err := write.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// segmentSize is the preallocated size of a log segment. The copies in testdata omit the trailing zeros.
const segmentSize = 16 << 20

// packServer copies a server's data directory to testdata.
func (r recorded) packServer(t *testing.T, dir, name string) {
	t.Helper()
	r.pack(t, dir, name, "*.log", "*.snap", "IDENTITY", "WATERMARK")
}

// packBlobs copies a blob store to testdata.
func (r recorded) packBlobs(t *testing.T, dir, name string) {
	t.Helper()
	check(t, os.RemoveAll(r.path(name)))
	check(t, os.CopyFS(r.path(name), os.DirFS(dir)))
}

// pack copies the regular files in dir that match the patterns to testdata.
func (r recorded) pack(t *testing.T, dir, name string, patterns ...string) {
	t.Helper()
	check(t, os.RemoveAll(r.path(name)))
	for _, pattern := range patterns {
		for _, file := range must(filepath.Glob(filepath.Join(dir, pattern)))(t) {
			if !must(os.Lstat(file))(t).Mode().IsRegular() {
				continue
			}
			content := must(os.ReadFile(file))(t)
			if pattern == "*.log" {
				content = bytes.TrimRight(content, "\x00")
			}
			r.write(t, filepath.Join(name, must(filepath.Rel(dir, file))(t)), string(content))
		}
	}
}

// unpack copies a directory from testdata to dir, and restores the size of its log segments.
func (r recorded) unpack(t *testing.T, name, dir string) {
	t.Helper()
	check(t, os.CopyFS(dir, os.DirFS(r.path(name))))
	for _, file := range must(filepath.Glob(filepath.Join(dir, "*.log")))(t) {
		check(t, os.Truncate(file, segmentSize))
	}
}

// resume starts the binary under test as a server, on a copy of a recorded data directory.
func (r recorded) resume(t *testing.T, name string, cfg clustertest.Config) *clustertest.Cluster {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	cfg.Binary = r.binary(t)
	r.unpack(t, name, filepath.Join(cfg.Dir, "server"))
	return start(t, cfg)
}

// compare fails the test if the "got" text differs from the named recording. With -record, it
// writes the recording instead.
func (r recorded) compare(t *testing.T, name, got string) {
	t.Helper()
	if recording() {
		r.write(t, name, got)
	} else if diff := cmp.Diff(r.lines(t, name), strings.Split(got, "\n")); diff != "" {
		t.Errorf("%s differs (-recorded +got):\n%s", r.path(name), diff)
	}
}

// compareJSON is like compare for lines of JSON. Objects may have more fields than were recorded.
func (r recorded) compareJSON(t *testing.T, name, got string) {
	t.Helper()
	if recording() {
		r.write(t, name, got)
		return
	}
	wantLines, gotLines := r.lines(t, name), strings.Split(got, "\n")
	if len(wantLines) != len(gotLines) {
		t.Fatalf("%s: got %d lines, want %d:\n%s", r.path(name), len(gotLines), len(wantLines), got)
	}
	for i := range wantLines {
		if wantLines[i] == "" {
			continue
		}
		var want, got any
		check(t, json.Unmarshal([]byte(wantLines[i]), &want))
		check(t, json.Unmarshal([]byte(gotLines[i]), &got))
		if diff := firstDifference(want, got); diff != "" {
			t.Errorf("%s:%d: %s\n%s", r.path(name), i+1, diff, gotLines[i])
		}
	}
}

// firstDifference compares two JSON values. It describes the first part of the "want" value that is
// missing from the "got" value, or returns "" if nothing is missing.
func firstDifference(want, got any) string {
	switch want := want.(type) {
	case map[string]any:
		got, _ := got.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(want)) {
			if _, ok := got[key]; !ok {
				return key + " is missing"
			}
			if diff := firstDifference(want[key], got[key]); diff != "" {
				return key + ": " + diff
			}
		}
		return ""
	case []any:
		got, _ := got.([]any)
		if len(want) != len(got) {
			return fmt.Sprintf("got %d elements, want %d", len(got), len(want))
		}
		for i := range want {
			if diff := firstDifference(want[i], got[i]); diff != "" {
				return diff
			}
		}
		return ""
	}
	if want != got {
		return fmt.Sprintf("got %v, want %v", got, want)
	}
	return ""
}

// A nameSet holds the keys of a chart's values, or the fields of its objects.
type nameSet map[string]bool

func (s nameSet) add(words ...any) { s[strings.TrimSpace(fmt.Sprintln(words...))] = true }

// dumpTree returns a server's whole tree, with one line per znode.
func dumpTree(t *testing.T, addr string) string {
	t.Helper()
	return must(tryDumpTree(t.Context(), addr))(t)
}

// tryDumpTree is like dumpTree, but returns its error.
func tryDumpTree(ctx context.Context, addr string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, client.Config{Servers: []string{addr}, SessionTimeout: 40 * time.Second})
	if err != nil {
		return "", err
	}
	defer c.Close()
	for _, login := range []string{"ann:secret", "super:secret"} {
		if err := c.AddAuth(ctx, "digest", []byte(login)); err != nil {
			return "", err
		}
	}
	var lines strings.Builder
	var dump func(path string) error
	dump = func(path string) error {
		data, stat, err := c.Get(ctx, path, false)
		if err != nil {
			return fmt.Errorf("get %s: %w", path, err)
		}
		acl, _, err := c.GetACL(ctx, path)
		if err != nil {
			return fmt.Errorf("get ACL of %s: %w", path, err)
		}
		fmt.Fprintf(&lines, "%s %q %+v %v\n", path, data, stat, acl)
		names, _, err := c.Children(ctx, path, false)
		if err != nil {
			return fmt.Errorf("list %s: %w", path, err)
		}
		for _, name := range slices.Sorted(slices.Values(names)) {
			if err := dump(strings.TrimSuffix(path, "/") + "/" + name); err != nil {
				return err
			}
		}
		return nil
	}
	err = dump("/")
	return lines.String(), err
}
