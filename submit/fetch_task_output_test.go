package submit_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// longOutput is longer than the tail that the service stores.
var longOutput = strings.Repeat("0123456789abcdef", 2000)

const tail = 16 << 10

// workerHTTP serves files below /output/ as a worker does.
func workerHTTP(t *testing.T, files map[string]string) (addr string) {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, ok := files[strings.TrimPrefix(r.URL.Path, "/output/")]
		if !ok {
			http.NotFound(w, r)
			return
		}
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(text))
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// deadAddr returns a loopback address that refuses connections. Its port stays reserved, so that no later server gets it.
func deadAddr(t *testing.T) string {
	proxy := zktest.NewProxy(t, "")
	proxy.SetMode(zktest.Refuse)
	return proxy.Addr()
}

func TestOutputIsCompleteOrReportsMissingBytes(t *testing.T) {
	t.Parallel()
	const id task.ID = "task-0000000000"
	path := fmt.Sprintf("%s/2/stdout", id)
	serves := workerHTTP(t, map[string]string{path: longOutput})
	cut := workerHTTP(t, map[string]string{path: longOutput[:20<<10]})
	tests := []struct {
		name      string
		last      task.Attempt
		successor string // the worker's address after a restart
		want      string
		missing   string
	}{
		{name: "nothing", last: task.Attempt{Addr: deadAddr(t)}},
		{name: "fits in the tail", last: task.Attempt{Addr: deadAddr(t), Stdout: []byte("hi\n"), StdoutBytes: 3}, want: "hi\n"},
		{name: "from the worker", last: task.Attempt{Addr: serves, Stdout: []byte(longOutput[len(longOutput)-tail:]), StdoutBytes: int64(len(longOutput))}, want: longOutput},
		{
			name: "from the restarted worker", successor: serves, want: longOutput,
			last: task.Attempt{Worker: "w1-0a0a0a0a", Addr: deadAddr(t), Stdout: []byte(longOutput[len(longOutput)-tail:]), StdoutBytes: int64(len(longOutput))},
		},
		{
			name: "worker gone", want: longOutput[len(longOutput)-tail:], missing: "16384 of 32000 bytes of stdout",
			last: task.Attempt{Worker: "w1-0a0a0a0a", Addr: deadAddr(t), Stdout: []byte(longOutput[len(longOutput)-tail:]), StdoutBytes: int64(len(longOutput))},
		},
		{
			name: "worker kept less, and the tail has the rest", want: longOutput[:20<<10] + longOutput[20<<10:],
			last: task.Attempt{Addr: cut, Stdout: []byte(longOutput[len(longOutput)-tail:]), StdoutBytes: int64(len(longOutput))},
		},
		{
			name: "worker kept less, and the middle is gone", want: longOutput[:20<<10] + longOutput[len(longOutput)-100:], missing: "20580 of 32000 bytes of stdout",
			last: task.Attempt{Addr: cut, Stdout: []byte(longOutput[len(longOutput)-100:]), StdoutBytes: int64(len(longOutput))},
		},
		{
			name: "no address", want: longOutput[len(longOutput)-tail:], missing: "no worker is known to have the output",
			last: task.Attempt{Stdout: []byte(longOutput[len(longOutput)-tail:]), StdoutBytes: int64(len(longOutput))},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			addr := server(t)
			s := connect(t, addr)
			h, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"})
			if err != nil {
				t.Fatal(err)
			}
			if tt.successor != "" {
				reg := task.Registration{Name: "w1", Addr: tt.successor}
				if _, err := s.Create(t.Context(), task.WorkerPath("w1-0b0b0b0b"), reg.Encode(), coordinator.Ephemeral); err != nil {
					t.Fatal(err)
				}
			}
			r := submit.Result{ID: h.ID(), Status: task.StatusDone, Attempts: 2, Last: tt.last}
			var got bytes.Buffer
			err = h.Output(t.Context(), r, submit.Stdout, &got)
			if got.String() != tt.want {
				t.Errorf("output has %d bytes, want %d", got.Len(), len(tt.want))
			}
			if tt.missing == "" && err != nil || tt.missing != "" && (err == nil || !strings.Contains(err.Error(), tt.missing)) {
				t.Errorf("error = %v, want %q", err, tt.missing)
			}
		})
	}
}

// A remote worker is registered, but has no endpoint to ask or to wait for.
func TestOutputOfWorkerWithoutEndpoint(t *testing.T) {
	t.Parallel()
	addr := server(t)
	register := coordinator.CreateOp(task.WorkerPath("w1-0"), task.Registration{Slots: 1}.Encode(), coordinator.Ephemeral)
	h, err := open(t, addr).Submit(t.Context(), task.Spec{Handler: "invoice"})
	if err == nil {
		_, err = connect(t, addr).Multi(t.Context(), register)
	}
	if err != nil {
		t.Fatal(err)
	}
	last := task.Attempt{Worker: "w1-0", Stderr: []byte("tail"), StderrBytes: 769}
	var got bytes.Buffer
	err = h.Output(t.Context(), submit.Result{Attempts: 1, Last: last}, submit.Stderr, &got)
	partial, ok := errors.AsType[*submit.PartialError](err)
	if !ok || got.String() != "tail" || !strings.HasPrefix(partial.Err.Error(), "worker w1-0 serves no output") {
		t.Errorf("Output wrote %q and returned %v", got.String(), err)
	}
}

// After a broken connection, the transfer resumes at the same offset.
func TestOutputResumesAfterBrokenConnection(t *testing.T) {
	t.Parallel()
	asked := make(chan string, 10)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Header.Get("Range")
		if r.Header.Get("Range") == "" {
			w.Header().Set("Content-Length", fmt.Sprint(len(longOutput)))
			_, _ = io.WriteString(w, longOutput[:1000])
			return // truncates the response
		}
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(longOutput))
	}))
	defer s.Close()
	last := task.Attempt{Addr: s.Listener.Addr().String(), StdoutBytes: int64(len(longOutput))}
	var got bytes.Buffer
	err := open(t, server(t)).Handle("task-0000000000").Output(t.Context(), submit.Result{Attempts: 1, Last: last}, submit.Stdout, &got)
	if err != nil || got.String() != longOutput {
		t.Errorf("%d bytes, %v, want %d", got.Len(), err, len(longOutput))
	}
	if first, second := <-asked, <-asked; first != "" || second != "bytes=1000-" {
		t.Errorf("requested ranges %q and %q, want none and bytes=1000-", first, second)
	}
}

// If the worker has discarded the beginning of an output, the client gets the rest and an error.
func TestOutputWithDiscardedHead(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Range") != "bytes=1000-" {
			w.Header().Set(task.StartHeader, "1000")
			http.Error(w, "gone", http.StatusGone)
			return
		}
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(longOutput))
	}))
	defer s.Close()
	last := task.Attempt{Addr: s.Listener.Addr().String(), StdoutBytes: int64(len(longOutput))}
	var got bytes.Buffer
	err := open(t, server(t)).Handle("task-0000000000").Output(t.Context(), submit.Result{Attempts: 1, Last: last}, submit.Stdout, &got)
	if got.String() != longOutput[1000:] || err == nil || !strings.Contains(err.Error(), "31000 of 32000 bytes") {
		t.Errorf("%d bytes, %v, want 31000", got.Len(), err)
	}
}

// The first attempt is lost while Handle.Follow is running. Follow writes output from both
// attempts, and the second attempt's output is complete.
func TestFollowSpansAttempts(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	h, err := c.Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	w := workerHTTP(t, map[string]string{
		fmt.Sprintf("%s/1/stdout", h.ID()): "first\n",
		fmt.Sprintf("%s/2/stdout", h.ID()): "second: be",
		fmt.Sprintf("%s/2/stderr", h.ID()): "oops\n",
	})
	ctx := t.Context()
	assign := func(instance string, attempt int) {
		t.Helper()
		data := task.Assignment{Attempt: attempt}.Encode()
		_, err := s.Multi(ctx,
			coordinator.CreateOp(task.WorkerPath(instance), task.Registration{Addr: w}.Encode(), coordinator.Ephemeral),
			coordinator.CreateOp(task.AssignmentsPath(instance), nil, coordinator.Persistent),
			coordinator.CreateOp(task.AssignmentPath(instance, h.ID()), data, coordinator.Persistent))
		if err != nil {
			t.Fatal(err)
		}
	}
	assign("w1-0", 1)
	attempts := make(chan string, 8)
	var stdout, stderr bytes.Buffer
	done := make(chan error, 1)
	go func() {
		r, err := h.Follow(ctx, submit.Follower{Stdout: &stdout, Stderr: &stderr, Attempt: func(n int, worker string) {
			attempts <- fmt.Sprintf("%d %s", n, worker)
		}})
		if err == nil && r.Attempts != 2 {
			err = fmt.Errorf("result is of attempt %d, want 2", r.Attempts)
		}
		done <- err
	}()
	if got := <-attempts; got != "1 w1-0" {
		t.Errorf("first attempt is %q, want 1 w1-0", got)
	}
	if err := s.Delete(ctx, task.AssignmentPath("w1-0", h.ID()), coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	assign("w2-0", 2)
	if got := <-attempts; got != "2 w2-0" {
		t.Errorf("second attempt is %q, want 2 w2-0", got)
	}
	last := task.Attempt{Worker: "w2-0", Addr: w, Stdout: []byte("second: begun and done\n"), StdoutBytes: 23, Stderr: []byte("oops\n"), StderrBytes: 5}
	if err := finish(s, h.ID(), task.StatusDone, task.Attempt{Outcome: task.OutcomeLost}, last); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if want := "first\nsecond: begun and done\n"; stdout.String() != want {
		t.Errorf("stdout = %q, want %q", stdout.String(), want)
	}
	if want := "oops\n"; stderr.String() != want {
		t.Errorf("stderr = %q, want %q", stderr.String(), want)
	}
}

// When the master writes an attempt's record, the record names the worker but has no output. The
// output is still on the worker's disk.
func TestOutputOfAnUnreportedAttemptComesFromItsWorker(t *testing.T) {
	t.Parallel()
	const id task.ID = "task-0000000000"
	serves := workerHTTP(t, map[string]string{fmt.Sprintf("%s/1/stdout", id): "precious\n"})
	tests := []struct {
		name     string
		outcome  task.Outcome
		instance string // the registered worker; empty if there is none
		addr     string
		stream   submit.Stream
		want     string
		missing  string
	}{
		{name: "cancelled", outcome: task.OutcomeCancelled, instance: "w1-0a0a0a0a", addr: serves, stream: submit.Stdout, want: "precious\n"},
		{name: "nothing printed", outcome: task.OutcomeCancelled, instance: "w1-0a0a0a0a", addr: serves, stream: submit.Stderr},
		{name: "lost, worker restarted", outcome: task.OutcomeLost, instance: "w1-0b0b0b0b", addr: serves, stream: submit.Stdout, want: "precious\n"},
		{name: "worker restarted without the output", outcome: task.OutcomeLost, instance: "w1-0b0b0b0b", addr: serves, stream: submit.Stderr, missing: "no output on this worker"},
		{name: "gone", outcome: task.OutcomeCancelled, stream: submit.Stdout, missing: "0 bytes of stdout, perhaps not all: worker w1-0a0a0a0a is gone"},
		{name: "unreachable", outcome: task.OutcomeCancelled, instance: "w1-0a0a0a0a", addr: deadAddr(t), stream: submit.Stdout, missing: "connection refused"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			addr := server(t)
			s := connect(t, addr)
			if tt.instance != "" {
				reg := task.Registration{Name: "w1", Addr: tt.addr}
				if _, err := s.Create(t.Context(), task.WorkerPath(tt.instance), reg.Encode(), coordinator.Ephemeral); err != nil {
					t.Fatal(err)
				}
			}
			r := submit.Result{ID: id, Status: task.StatusCancelled, Attempts: 1, Last: task.Attempt{Worker: "w1-0a0a0a0a", Outcome: tt.outcome}}
			var got bytes.Buffer
			err := open(t, addr).Handle(id).Output(t.Context(), r, tt.stream, &got)
			if got.String() != tt.want {
				t.Errorf("output = %q, want %q", got.String(), tt.want)
			}
			if tt.missing == "" && err != nil || tt.missing != "" && (err == nil || !strings.Contains(err.Error(), tt.missing)) {
				t.Errorf("error = %v, want %q", err, tt.missing)
			}
		})
	}
}

// By default, a worker listens only on loopback. A client on another machine cannot fetch output
// and must report the reason.
func TestFollowReportsUnreachableWorker(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	h, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	nowhere := deadAddr(t)
	_, err = s.Multi(t.Context(),
		coordinator.CreateOp(task.WorkerPath("w1-0"), task.Registration{Addr: nowhere}.Encode(), coordinator.Ephemeral),
		coordinator.CreateOp(task.AssignmentsPath("w1-0"), nil, coordinator.Persistent),
		coordinator.CreateOp(task.AssignmentPath("w1-0", h.ID()), task.Assignment{Attempt: 1}.Encode(), coordinator.Persistent))
	if err != nil {
		t.Fatal(err)
	}
	told := make(chan string, 8)
	done := make(chan error, 1)
	var stdout bytes.Buffer
	go func() {
		_, err := h.Follow(t.Context(), submit.Follower{Stdout: &stdout, Stderr: io.Discard, Unreachable: func(worker string, err *submit.UnreachableError) {
			told <- fmt.Sprintf("%s %s %v", worker, err.Addr, err.Err)
		}})
		done <- err
	}()
	if got, want := <-told, "w1-0 "+nowhere+" connection refused"; got != want {
		t.Errorf("Unreachable got %q, want %q", got, want)
	}
	if err := finish(s, h.ID(), task.StatusDone, task.Attempt{Addr: nowhere, Stdout: []byte("hi\n"), StdoutBytes: 3}); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil || stdout.String() != "hi\n" {
		t.Errorf("Follow returned %v with stdout %q, want hi", err, stdout.String())
	}
	if len(told) > 0 {
		t.Errorf("Unreachable was called again with %q", <-told)
	}
}

// tarArchive builds a tar archive. The contents of each file are taken from PAXRecords["data"].
func tarArchive(t *testing.T, headers ...tar.Header) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range headers {
		data := h.PAXRecords["data"]
		h.PAXRecords, h.Size = nil, int64(len(data))
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(data)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func textFile(name, text string) tar.Header {
	return tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o640, PAXRecords: map[string]string{"data": text}}
}

func link(name, to string) tar.Header {
	return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: to, Mode: 0o777}
}

func folder(name string) tar.Header {
	return tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: 0o500}
}

func TestSaveFiles(t *testing.T) {
	t.Parallel()
	client := open(t, server(t))
	tests := []struct {
		name      string
		files     []tar.Header
		there     string // a file that exists beforehand
		overwrite bool
		want      []string // directory contents afterwards
		left      string   // the link that is skipped
		err       string
	}{
		{
			name: "all kinds", files: []tar.Header{folder("a"), textFile("a/b", "hi"), link("a/c", "../d"), textFile("d", "x")},
			want: []string{"a dr-x------", "a/b -rw-r-----", "a/c Lrwxrwxrwx", "d -rw-r-----"},
		},
		{name: "above", files: []tar.Header{textFile("../up", "x")}, err: "outside the directory"},
		{name: "absolute", files: []tar.Header{textFile("/tmp/up", "x")}, err: "outside the directory"},
		{name: "link to the parent directory", files: []tar.Header{link("l", "../x"), textFile("a", "")}, left: "l", want: []string{"a -rw-r-----"}},
		{name: "link with a dot", files: []tar.Header{link("l", "./a")}, want: []string{"l Lrwxrwxrwx"}},
		{name: "link that leaves through a later link", files: []tar.Header{link("l", "m/../x"), link("m", ".")}, left: "l", want: []string{"m Lrwxrwxrwx"}},
		{name: "directory replaces a file", files: []tar.Header{folder("b")}, there: "b", overwrite: true, want: []string{"b dr-x------"}},
		{name: "absolute link", files: []tar.Header{link("l", "/etc/passwd")}, left: "l"},
		{
			name: "link through another link", left: "a/b/up", want: []string{"a drwx------", "a/b Lrwxrwxrwx", "c drwx------"},
			files: []tar.Header{{Typeflag: tar.TypeDir, Name: "a/", Mode: 0o700}, {Typeflag: tar.TypeDir, Name: "c/", Mode: 0o700}, link("a/b", "../c"), link("a/b/up", "../../x")},
		},
		{name: "exists", files: []tar.Header{textFile("a", "x"), textFile("b", "x")}, there: "b", want: []string{"b -rw-------"}, err: "file already exists"},
		{name: "file exists in place of a directory", files: []tar.Header{textFile("a", "x"), folder("b"), textFile("b/c", "x")}, there: "b", want: []string{"b -rw-------"}, err: "file already exists"},
		{name: "overwrite", files: []tar.Header{textFile("b", "x")}, there: "b", overwrite: true, want: []string{"b -rw-r-----"}},
		{name: "a long name", files: []tar.Header{textFile(strings.Repeat("b", 255), "x")}, overwrite: true, want: []string{strings.Repeat("b", 255) + " -rw-r-----"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			archive := tarArchive(t, tt.files...)
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(archive) }))
			defer s.Close()
			outer := t.TempDir()
			dir := filepath.Join(outer, "into")
			if tt.there != "" {
				if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, tt.there), nil, 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			r := submit.Result{Attempts: 1, Last: task.Attempt{Addr: s.Listener.Addr().String(), Files: 1}}
			left := ""
			err := client.Handle("task-0000000000").SaveFiles(t.Context(), r, dir, tt.overwrite, func(f submit.File, why error) {
				if why != nil {
					left += f.Path
				}
			})
			if tt.err == "" && err != nil || tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
				t.Errorf("error = %v, want %q", err, tt.err)
			}
			if got := listTree(t, dir); !slices.Equal(got, tt.want) || left != tt.left {
				t.Errorf("directory = %q, want %q; skipped = %q, want %q", got, tt.want, left, tt.left)
			}
			if outside, _ := os.ReadDir(outer); len(outside) != 1 {
				t.Errorf("parent directory = %v, want only the destination", outside)
			}
		})
	}
}

// listTree lists a directory recursively, with file modes.
func listTree(t *testing.T, dir string) (all []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := e.Info()
		name, _ := filepath.Rel(dir, path)
		all = append(all, fmt.Sprint(name, " ", info.Mode()))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}
