package blobstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

func (c *site) set(url string) (Settings, error) {
	return c.Configure(c.ctx, Change{Location: &Location{URL: url}})
}

func (c *site) wantRefused(url, reason string) {
	c.t.Helper()
	if _, err := c.set(url); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), reason) {
		c.t.Fatalf("set %s: got %v, want a refusal with %q", url, err, reason)
	}
}

func TestStoreIsCreatedOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "blobs")
		c := newSite(t, dir)
		id, done := Must(c.Settings(c.ctx)).ID, Must(c.run("in", "out"))

		c.stopMasters()
		Must(0, os.Rename(dir, dir+"-moved")) // as on another master's machine
		c.startMasters().wantRefused(dir, "--new")
		Must(c.set(""))
		c.wantRefused(dir+"/", "--new")
		if got := Must(c.set(dir + "-empty")).ID; got == id {
			t.Errorf("a second store has the ID %s", got)
		}
		c.wantRefused(dir, "--new")

		Must(c.set(dir + "-moved"))
		c.wantStored(true, done.input, done.output)
		Must(c.Collect(c.ctx))

		if got := Must(c.Configure(c.ctx, Change{Location: &Location{URL: dir}, New: true})).ID; got == id {
			t.Errorf("the new store has the ID %s", got)
		}
		Must(c.run("in", "out"))
		Must(c.Collect(c.ctx))
	})
}

func TestOutdatedDirectoryIsNotUsedUntilAnAdoption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "blobs")
		c := newSite(t, dir)
		Must(c.run("old", "old"))
		synctest.Wait()
		Must(0, os.CopyFS(dir+"-backup", os.DirFS(dir)))
		lost := Must(c.run("old", "lost"))
		Must(c.Collect(c.ctx))

		synctest.Wait()
		Must(0, errors.Join(os.RemoveAll(dir), os.Rename(dir+"-backup", dir)))
		time.Sleep(time.Minute)
		c.wantRefused(dir, "outdated copy")
		if _, err := c.run("new", "new"); err == nil {
			t.Error("a client has written to the outdated copy")
		}
		Must(c.Adopt(c.ctx))
		faults, _, err := c.Verify(c.ctx)
		if want := (Fault{Reference{Referrer{Task: lost.id}, "stdout", lost.output}, problemMissing, "stdout"}); len(faults) != 1 || faults[0] != want {
			t.Errorf("got %v and %v, want %v", faults, err, want)
		}
	})
}

func TestDefaultStoreIsMovedAndReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "blobs")
		c := openSite(t, waltest.New(1))
		Must(0, c.s.EnsureTree(c.ctx))
		c.markRestored() // a store that is created after a restore needs no adoption
		restart := func(dir string, wantReplaced bool) (id string) {
			t.Helper()
			c.stopMasters()
			if got := Must(ReplaceMissingDefault(c.ctx, c.s, dir)); got != wantReplaced {
				t.Fatalf("replaced: got %v, want %v", got, wantReplaced)
			}
			Must(0, NewService(c.s, zerolog.Logger{}).UseDefault(c.ctx, dir))
			return Must(c.startMasters().Collect(c.ctx)).ID
		}
		first := restart(dir, false)
		if restart(dir+"-empty", true) == first {
			t.Error("the empty store has the ID of the missing store")
		}
		if restart(dir, true) != first {
			t.Error("the store that has returned is not in use")
		}
		Must(c.Configure(c.ctx, Change{Location: &Location{URL: dir}, New: true}))
		c.stopMasters()
		Must(0, os.Rename(dir, dir+"-moved"))
		restart(dir+"-moved", false)
	})
}
