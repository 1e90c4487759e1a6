package blob

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func newDir(t *testing.T) *Dir {
	t.Helper()
	d, err := CreateDir(filepath.Join(t.TempDir(), "store"))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func newRemote(t *testing.T, d *Dir, key string) *Remote {
	server := httptest.NewServer(Handler(d, func(given string) bool { return given == "secret" }))
	t.Cleanup(server.Close)
	return &Remote{Transport: server.Client().Transport, URL: server.URL, UploadKey: key}
}

func put(t *testing.T, s Store, text string) string {
	t.Helper()
	key := Key("a/b/c", Sum([]byte(text)))
	if err := s.Put(t.Context(), key, Bytes([]byte(text))); err != nil {
		t.Fatal(err)
	}
	return key
}

func TestBackends(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"directory", "remote"} {
		t.Run(kind, func(t *testing.T) {
			ctx, d := t.Context(), newDir(t)
			s := Store{Backend: d}
			if kind == "remote" {
				s.Backend = newRemote(t, d, "secret")
			}
			long := strings.Repeat("0123456789", 20_000)
			for _, text := range []string{"", "hello", long} {
				if got, err := s.ReadAll(ctx, put(t, s, text), 1<<20); err != nil || string(got) != text {
					t.Errorf("read %d bytes, %v; want %d", len(got), err, len(text))
				}
			}
			for _, c := range []struct{ hashed, sent string }{{"other", "OTHER"}, {"other", "oth"}, {long + "a", long + "b"}} {
				key := Key("a/b/c", Sum([]byte(c.hashed)))
				err := s.Put(ctx, key, Bytes([]byte(c.sent)))
				if _, ok := errors.AsType[*SourceError](err); !ok || !errors.Is(err, ErrMismatch) {
					t.Errorf("upload of changed content: %v", err)
				}
				if _, err := s.Open(ctx, key); !errors.Is(err, ErrNotFound) {
					t.Errorf("after a failed upload: %v", err)
				}
			}
			if keys, err := s.List(ctx, "a/b"); len(keys) != 3 || err != nil {
				t.Errorf("List = %q, %v", keys, err)
			}

			key := put(t, s, long)
			if err := os.WriteFile(d.path(key), []byte("X"+long[1:]), 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := s.ReadAll(ctx, key, 1<<20); !errors.Is(err, ErrMismatch) || len(got) == len(long) {
				t.Errorf("damaged blob: read %d bytes, %v", len(got), err)
			}
			if err := os.Truncate(d.path(key), 10); err != nil {
				t.Fatal(err)
			}
			if got, err := s.ReadAll(ctx, put(t, s, long), 1<<20); err != nil || string(got) != long {
				t.Errorf("an upload did not replace a partial object: %v", err)
			}

			if err := os.RemoveAll(d.root); err != nil { // as if the directory were not mounted
				t.Fatal(err)
			}
			if _, err := s.Open(ctx, key); !errors.Is(err, ErrUnavailable) {
				t.Errorf("read without the directory: %v", err)
			}
			if err := s.Put(ctx, key, Bytes([]byte(long))); !errors.Is(err, ErrUnavailable) {
				t.Errorf("write without the directory: %v", err)
			}
		})
	}
}

func TestHandlerRejectsBadUploads(t *testing.T) {
	t.Parallel()
	d, key := newDir(t), Key("a", Sum([]byte("right")))
	for _, c := range []struct{ uploadKey, key, content, want string }{
		{"", key, "right", "client role"},
		{"secret", key, "wrong", "does not match"},
		{"secret", Marker, "right", "invalid key"},
		{"secret", ".tmp/" + string(RefOf(key)), "right", "invalid key"},
	} {
		err := newRemote(t, d, c.uploadKey).Put(t.Context(), c.key, 5, strings.NewReader(c.content))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if keys, err := (Store{Backend: d}).List(t.Context(), "a"); len(keys) > 0 || err != nil {
		t.Errorf("stored %q, %v", keys, err)
	}
}

// A flakyBackend counts downloads, and lets a function interfere with them.
type flakyBackend struct {
	Backend
	gets  atomic.Int32
	alter func(ctx context.Context, n int32, r io.Reader) io.Reader
}

func (f *flakyBackend) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	n := f.gets.Add(1)
	r, err := f.Backend.Get(ctx, key, offset)
	if err != nil || f.alter == nil {
		return r, err
	}
	return &namedReader{f.alter(ctx, n, r), r, key}, nil
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestDownloadResumes(t *testing.T) {
	d := newDir(t)
	key, broken := put(t, Store{Backend: d}, "0123456789"), iotest.ErrReader(errors.New("connection reset"))
	synctest.Test(t, func(t *testing.T) {
		b := &flakyBackend{Backend: d, alter: func(ctx context.Context, n int32, r io.Reader) io.Reader {
			if n == 2 { // the server stalls
				return readerFunc(func([]byte) (int, error) { <-ctx.Done(); return 0, ctx.Err() })
			}
			return io.MultiReader(io.LimitReader(r, 3), broken)
		}}
		s := Store{Backend: b, Patience: 3 * time.Minute}
		if got, err := s.ReadAll(t.Context(), key, 100); string(got) != "0123456789" || err != nil || b.gets.Load() != 5 {
			t.Errorf("read %q, %v in %d requests", got, err, b.gets.Load())
		}
		b.alter = func(context.Context, int32, io.Reader) io.Reader { return broken }
		if _, err := s.ReadAll(t.Context(), key, 100); !errors.Is(err, ErrUnavailable) {
			t.Errorf("permanent outage: %v", err)
		}
	})
}

func TestCache(t *testing.T) {
	b, dir := &flakyBackend{Backend: newDir(t)}, t.TempDir()
	s, c := Store{Backend: b}, NewCache(dir, 2*fileOverhead+100)
	check := func(what string, downloads int32, texts ...string) {
		t.Helper()
		b.gets.Store(0)
		var wg sync.WaitGroup
		for _, text := range texts {
			key, to := put(t, s, text), filepath.Join(t.TempDir(), "copy")
			wg.Go(func() {
				f, err := os.Create(to)
				if err == nil {
					err = errors.Join(c.Copy(t.Context(), s, key, f), f.Close())
				}
				if got, _ := os.ReadFile(to); err != nil || string(got) != text {
					t.Errorf("%s: got %.20q, %v", what, got, err)
				}
			})
		}
		wg.Wait()
		if files, _ := os.ReadDir(dir); b.gets.Load() != downloads || len(files) > 2 {
			t.Errorf("%s: %d downloads and %d files, want %d downloads", what, b.gets.Load(), len(files), downloads)
		}
	}
	check("concurrent copies", 1, "one", "one", "one", "one")
	check("second blob", 1, "two")
	check("hit", 0, "one")
	check("eviction", 1, "three")
	check("the recently used blob stays", 0, "one")
	check("too large to cache", 1, strings.Repeat("x", 3*fileOverhead))
	c = NewCache(dir, c.limit)
	check("after a restart", 0, "one", "three")
	if err := os.WriteFile(filepath.Join(dir, "a.b.c."+string(Sum([]byte("one")))), []byte("bad"), 0o600); err != nil {
		t.Fatal(err)
	}
	check("damaged file", 1, "one")
	b.alter = func(_ context.Context, n int32, r io.Reader) io.Reader {
		if n == 1 {
			return strings.NewReader("fouR")
		}
		return r
	}
	check("damage in transit", 2, "four")

	f, err := os.Create(filepath.Join(t.TempDir(), "copy"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := c.Copy(t.Context(), s, Key("other", Sum([]byte("one"))), f); !errors.Is(err, ErrNotFound) {
		t.Errorf("a cached blob was copied for another namespace: %v", err)
	}
}

func TestParseManifestRejectsUnsafePaths(t *testing.T) {
	for _, text := range []string{
		`{"path":"../x"}`, `{"path":".."}`, `{"path":"/x"}`, `{"path":"/"}`, `{"path":""}`, `{"path":"."}`, `{"path":"a/b"}`, `{"path":"a\u0000"}`,
		`{"path":"a","link":"/etc"}` + "\n" + `{"path":"a/b"}`, `{"path":"a"}` + "\n" + `{"path":"a"}`,
		`{"path":"a","blob":"x"}`, `{"path":"a","mode":8388608}`, `[]`,
	} {
		if m, err := ParseManifest([]byte(text)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: got %v, %v", text, m, err)
		}
	}
}

func FuzzParseManifest(f *testing.F) {
	f.Add(Manifest{{Path: "a", Perm: 0o755}, {Path: "a/\xff", Blob: Sum(nil), Modified: 5}, {Path: "b", Link: "a"}}.Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := ParseManifest(data)
		if err != nil {
			return
		}
		for _, e := range m {
			if !filepath.IsLocal(string(e.Path)) {
				t.Errorf("accepted the path %q", e.Path)
			}
		}
		if again, err := ParseManifest(m.Encode()); err != nil || !bytes.Equal(again.Encode(), m.Encode()) {
			t.Errorf("round trip: %v, %v", again, err)
		}
	})
}
