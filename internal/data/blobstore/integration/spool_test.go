package integration_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
)

func item(namespace, content string) blobstore.SpoolItem {
	return blobstore.SpoolItem{Key: blob.Key(namespace, blob.Sum([]byte(content))), Source: blob.Bytes([]byte(content))}
}

// fill returns the configuration of a directory in which an earlier process has spooled the items.
func fill(t *testing.T, items ...blobstore.SpoolItem) (blobstore.SpoolConfig, *faultyStore) {
	store := newFaultyStore(t)
	cfg := blobstore.SpoolConfig{Dir: filepath.Join(t.TempDir(), "spool"), Limit: 4 * 4096, Store: blob.Store{Backend: store}}
	store.set(refusing)
	if !must(must(blobstore.OpenSpool(cfg)).Deliver(t.Context(), items)) {
		t.Fatal("the items were not spooled")
	}
	store.set(nil)
	return cfg, store
}

// runForAMinute opens a spool, runs it, and returns its state.
func runForAMinute(t *testing.T, cfg blobstore.SpoolConfig) blobstore.SpoolState {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := must(blobstore.OpenSpool(cfg))
	s.Run(ctx)
	return s.State()
}

func TestDamagedFileDoesNotBlockTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := item("t", "a"), item("t", "b"), item("t", "c")
		cfg, store := fill(t, a, b, c)
		must(0, os.Truncate(must(filepath.Glob(cfg.Dir + "/*"))[1], 0))
		if state := runForAMinute(t, cfg); state != (blobstore.SpoolState{}) || len(must(os.ReadDir(cfg.Dir))) > 0 {
			t.Errorf("the spool is not empty: %+v", state)
		}
		if !store.has(a.Key) || store.has(b.Key) || !store.has(c.Key) {
			t.Error("the store does not have exactly the intact blobs")
		}
	})
}

func TestRejectedFileBlocksOnlyItsManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, manifest, other := item("t1", "file"), item("t1", "manifest"), item("t2", "other")
		manifest.IsManifest, other.IsManifest = true, true
		cfg, store := fill(t, file, manifest, other)
		store.set(func(ctx context.Context, isWrite bool, key string) error {
			return full(ctx, isWrite && key == file.Key, key)
		})
		if state := runForAMinute(t, cfg); state.Blobs != 2 || store.has(manifest.Key) || !store.has(other.Key) {
			t.Errorf("state = %+v, has the manifest = %v, has the other blob = %v", state, store.has(manifest.Key), store.has(other.Key))
		}
	})
}

func TestLimitIncludesTheFilesOfAnEarlierProcess(t *testing.T) {
	cfg, store := fill(t, item("t", "a"), item("t", "b"), item("t", "c"))
	store.set(full)
	_, err := must(blobstore.OpenSpool(cfg)).Deliver(t.Context(), []blobstore.SpoolItem{item("t", "d"), item("t", "e")})
	if files := len(must(os.ReadDir(cfg.Dir))); !errors.Is(err, blobstore.ErrSpoolFull) || files != 3 {
		t.Errorf("got %v and %d files, want ErrFull and 3 files", err, files)
	}
}

func TestBlobsOfAnotherClusterWaitAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, foreign, own := item("a", "old"), item("a", "foreign"), item("b", "own")
		cfg, store := fill(t, old, foreign, own)
		must(0, os.Chtimes(must(filepath.Glob(cfg.Dir + "/*"))[0], time.Time{}, time.Now().AddDate(0, 0, -8)))
		cfg.Scope = func(context.Context) string { return "b/" }
		if state := runForAMinute(t, cfg); state != (blobstore.SpoolState{Bytes: 4096}) || store.has(foreign.Key) || !store.has(own.Key) {
			t.Errorf("in another cluster: state = %+v, has the foreign blob = %v", state, store.has(foreign.Key))
		}
		cfg.Scope = func(context.Context) string { return "a/" }
		if runForAMinute(t, cfg); !store.has(foreign.Key) {
			t.Error("the blob was not uploaded to its own cluster's store")
		}
	})
}

func TestCancelledDeliveryLinksALargeFileAndReportsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, content := newFaultyStore(t), strings.Repeat("y", 2<<20)
		cfg, large := blobstore.SpoolConfig{Dir: t.TempDir(), Limit: 1 << 30, Store: blob.Store{Backend: store}}, item("t", content)
		large.Link = &blobstore.SpoolLink{Path: filepath.Join(t.TempDir(), "stdout"), Offset: 4}
		must(0, os.WriteFile(large.Link.Path, []byte("hole"+content), 0o600))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		s := must(blobstore.OpenSpool(cfg))
		if must(s.Deliver(ctx, []blobstore.SpoolItem{large})); s.State() != (blobstore.SpoolState{Blobs: 1, Bytes: 4096}) {
			t.Errorf("state = %+v, want one link and no error", s.State())
		}
		if runForAMinute(t, cfg); !store.has(large.Key) {
			t.Error("the linked file was not uploaded")
		}
	})
}

func TestStoreThatIgnoresCancellationDelaysOnlyOneDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFaultyStore(t)
		store.set(func(context.Context, bool, string) error { return hanging(t.Context(), false, "") })
		s, began := must(blobstore.OpenSpool(blobstore.SpoolConfig{Dir: t.TempDir(), Limit: 1 << 20, Store: blob.Store{Backend: store}})), time.Now()
		for _, content := range []string{"a", "b", "c"} {
			must(s.Deliver(t.Context(), []blobstore.SpoolItem{item("t", content)}))
		}
		if took := time.Since(began); took != 3*time.Second || s.State().Blobs != 3 {
			t.Errorf("took %v, state = %+v", took, s.State())
		}
	})
}
