package blobstore

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/s3/s3test"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// emptySite starts a cluster without masters and without a store.
func emptySite(t *testing.T) *site {
	t.TempDir() // The first call registers the removal of all directories, which must follow the masters' shutdown.
	c := openSite(t, waltest.New(1))
	Must(0, c.s.EnsureTree(c.ctx))
	return c
}

func (c *site) useDefault(dir string) error {
	return NewService(c.s, zerolog.Logger{}).UseDefault(c.ctx, dir)
}

// defaultSite starts a cluster with a default store.
func defaultSite(t *testing.T) (c *site, dir string) {
	c, dir = emptySite(t), filepath.Join(t.TempDir(), "blobs")
	Must(0, c.useDefault(dir))
	return c.startMasters(), dir
}

func TestRacingMastersCreateOneStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, base := emptySite(t), t.TempDir()
		var masters sync.WaitGroup
		for _, dir := range []string{"a", "a", "b", "c"} {
			masters.Go(func() { Must(0, c.useDefault(filepath.Join(base, dir))) })
		}
		masters.Wait()
		Must(0, c.useDefault(filepath.Join(base, "late")))
		stores, want := Must(filepath.Glob(base+"/*/mw-*")), Must(c.Settings(c.ctx)).root().URL
		if len(stores) != 1 || stores[0] != want {
			t.Errorf("the stores are %q, want only %s", stores, want)
		}
	})
}

func TestDefaultStoreFollowsFailedAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := emptySite(t), t.TempDir()
		if c.useDefault(filepath.Join(os.DevNull, "blobs")) == nil {
			t.Error("a store was created below a device")
		}
		c.startMasters().wantRefused(filepath.Join(os.DevNull, "blobs"), "not a directory")
		Must(0, c.useDefault(dir))
		Must(c.run("in", "out"))

		Must(c.set(""))
		Must(0, c.useDefault(dir))
		if got := Must(c.Settings(c.ctx)).URL; got != "" {
			t.Errorf("a master has replaced the store that was turned off with %s", got)
		}
	})
}

func TestEmptyClusterLeavesAnOldDefaultStoreAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, dir := defaultSite(t)
		kept := filepath.Join(Must(old.Settings(old.ctx)).root().URL, Must(old.run("in", "out")).output)
		old.stop()

		c := emptySite(t)
		Must(0, c.useDefault(dir))
		Must(c.startMasters().Collect(c.ctx))
		Must(os.Stat(kept))
	})
}

func TestBlobsOfTheDefaultStoreFollowItsMove(t *testing.T) {
	for _, backend := range []string{"directory", "S3", "renamed directory"} {
		t.Run(backend, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				OpenS3 = s3test.New().Open
				t.Cleanup(func() { OpenS3 = nil })
				c, dir := defaultSite(t)
				done, url := Must(c.run("in", "out")), dir+"-new"
				switch backend {
				case "S3":
					url = "s3://bucket"
				case "renamed directory":
					synctest.Wait()
					Must(0, os.Rename(dir, url))
				}
				Must(c.set(url))
				synctest.Wait()
				Must(0, os.RemoveAll(dir))
				Must(c.Collect(c.ctx))
				c.wantStored(true, done.input, done.output)
			})
		})
	}
}

func TestUploadSurvivesAMoveOfTheDefaultStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := defaultSite(t)
		data := []byte("slow")
		key := InputKey("shared", blob.Sum(data))
		move := sync.OnceFunc(func() {
			Must(c.set(dir + "-new"))
			time.Sleep(2 * movePatience)
		})
		Must(0, c.Store(0).Put(c.ctx, key, func() (io.ReadCloser, error) {
			return io.NopCloser(io.MultiReader(pausingReader(move), bytes.NewReader(data))), nil
		}))
		c.wantStored(true, key)
	})
}

// A pausingReader calls a function, and has no data.
type pausingReader func()

func (pause pausingReader) Read([]byte) (int, error) {
	pause()
	return 0, io.EOF
}

func TestUnreachableDefaultStoreIsLeftOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := defaultSite(t)
		synctest.Wait()
		Must(0, os.Rename(dir, dir+"-elsewhere"))
		c.wantRefused(dir+"-new", "--new")
		Must(c.Configure(c.ctx, Change{Location: &Location{URL: dir + "-new"}, New: true}))
		Must(c.run("in", "out"))
	})
}
