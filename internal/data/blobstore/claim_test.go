package blobstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/s3/s3test"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

func (c *site) wantSuspended(reason string) {
	c.t.Helper()
	if _, err := c.Collect(c.ctx); !errors.Is(err, ErrSuspended) || !strings.Contains(err.Error(), reason) {
		c.t.Fatalf("got %v, want a suspension because %s", err, reason)
	}
}

func TestCopyOfAClusterDeletesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		restored bool
		then     func(original *site) // runs between the backup and the start of the copy
		want     string
	}{
		"a restore beside the original":   {true, func(*site) {}, lostByRestore},
		"a restore without the original":  {true, (*site).stopMasters, lostByRestore},
		"a copy beside an idle original":  {false, func(*site) {}, lostToOther},
		"a copy from before a collection": {false, func(c *site) { Must(c.Collect(c.ctx)); c.stopMasters() }, lostToOther},
		"a copy from before a task":       {false, func(c *site) { Must(c.run("new", "new")); c.stopMasters() }, lostTasks},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				NewMemory(t)
				original := newSite(t, "s3://bucket")
				old := Must(original.run("old", "old"))
				original.masters[0]() // its exit renews the claim, which must happen before the copy
				synctest.Wait()
				other := openSite(t, original.disk)
				if tt.restored {
					other.markRestored()
				}
				tt.then(original)
				other.remove(old)
				other.startMasters().wantSuspended(tt.want)
				other.startMasters().wantSuspended(tt.want)
				original.wantStored(true, old.input, old.output)

				original.remove(old)
				Must(original.startMasters().Collect(t.Context()))
				original.wantStored(false, old.output)
			})
		})
	}
}

func TestAdoptionKeepsUnknownBlobsForTheGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		NewMemory(t)
		original := newSite(t, "s3://bucket")
		old := Must(original.run("old", "old"))
		c := openSite(t, original.disk).markRestored().startMasters()
		lost := Must(original.run("lost", "lost"))
		Must(original.Collect(c.ctx))
		if got := Must(c.Adopt(c.ctx)); got.Unknown != 8 || got.Suspended != "" {
			t.Errorf("got %+v, want 8 unknown bytes and no suspension", got.Usage)
		}
		original.wantSuspended(lostToOther)
		original.stop()

		c.remove(old)
		c = c.restartAfter(UnknownGrace - time.Hour)
		Must(c.Collect(c.ctx))
		c.wantStored(false, old.input, old.output)
		c.wantStored(true, lost.input, lost.output)
		c = c.restartAfter(time.Hour)
		Must(c.Collect(c.ctx))
		c.wantStored(false, lost.input, lost.output)
	})
}

// Version 1.1.0 wrote only the marker and the blobs, and no claim.
func TestStoreWithoutAClaimNeedsNoAdoption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSite(t, waltest.New(1))
		Must(0, c.s.EnsureTree(c.ctx))
		setLocation(c.ctx, c.s, t.TempDir())
		Must(openBackend(c.ctx, Must(c.Settings(c.ctx)).root(), true))
		defer c.stop()
		removed, kept := Must(c.run("a", "a")), Must(c.run("b", "b"))
		c.remove(removed)
		_, _ = c.s.Create(c.ctx, records.RemovalsPath, nil, coordinator.Persistent)
		Must(c.s.Create(c.ctx, records.RemovalPrefix+"0", []byte(`{"tasks":"0"}`), coordinator.Persistent))
		Must(c.startMasters().Collect(c.ctx))
		c.wantStored(true, kept.input, kept.output)
		c.wantStored(false, removed.output)
	})
}

func TestDamagedTokenStopsCollectionUntilAnAdoption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend, c := NewMemory(t), newSite(t, "s3://bucket")
		Must(0, backend.Put(c.ctx, tokenKey, 0, strings.NewReader("damaged")))
		if _, err := c.Collect(c.ctx); err == nil || !strings.Contains(err.Error(), "mw store adopt") {
			t.Errorf("got %v, want an error with the remedy", err)
		}
		Must(c.Adopt(c.ctx))
		Must(c.Collect(c.ctx))
	})
}

func TestFailedRenewalsKeepTheCurrentToken(t *testing.T) {
	var c claim
	for i := range 3 * maxTokens {
		c.addToken("current", fmt.Sprint(i))
	}
	if len(c.Tokens) != maxTokens || !slices.Contains(c.Tokens, "current") {
		t.Errorf("got the tokens %q", c.Tokens)
	}
}

func TestFilesOfALostManifestAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.putInputs()
		f.submit(task.Seq(0), f.spec)
		Must(0, f.collect(f.s))
		Must(0, f.backend.Delete(f.ctx, f.keys[0]))
		Must(0, f.collect(f.s))
		f.wantKeys(f.keys[1:]...)
	})
}

func TestRewrittenRecordsKeepUnknownFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		const field = `"future":9007199254740993`
		paths := []string{Path, storesPath + "/" + f.opened().root.storeID()}
		for _, path := range paths {
			data, _, _ := f.s.Get(f.ctx, path)
			Must(f.s.Set(f.ctx, path, append([]byte("{"+field+","), data[1:]...), coordinator.AnyVersion))
		}
		Must(0, f.collect(f.s))
		Must(f.client.Configure(f.ctx, Change{Budget: new(int64)}))
		for _, path := range paths {
			if data, _, _ := f.s.Get(f.ctx, path); !strings.Contains(string(data), field) || strings.Contains(string(data), "budget") {
				t.Errorf("%s has %s, want %s and no budget", path, data, field)
			}
		}
	})
}

func TestArraysWithAReusedIDKeepTheirOwnRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		NewMemory(t)
		original := newSite(t, "s3://bucket")
		sites := map[string]*site{"original": original, "copy": openSite(t, original.disk)}
		var namespace string
		for name, c := range sites {
			time.Sleep(time.Second)
			namespace = Must(c.Namespace(c.ctx, c.submit(task.Spec{Shell: "true"})))
			c.putElement(namespace, name, Element{Number: 1})
		}
		for name, c := range sites {
			c.wantElement(namespace, 0, name)
		}
	})
}

func TestRestoredCopiesOfAnArrayKeepTheirOwnRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		NewMemory(t)
		live := newSite(t, "s3://bucket")
		namespace := Must(live.Namespace(live.ctx, live.submit(task.Spec{Shell: "true"})))
		live.putElement(namespace, "before", Element{Number: 1})
		sites := []*site{openSite(t, live.disk).markRestored(), live, openSite(t, live.disk).markRestored()}
		for i, c := range sites {
			c.putElement(namespace, fmt.Sprint(i), Element{Position: 1, Number: 1 + i})
		}
		for i, c := range sites {
			c.wantElement(namespace, 0, "before")
			c.wantElement(namespace, 1, fmt.Sprint(i))
		}
		sites[0].markRestored().wantElement(namespace, 1, "0")
	})
}

func (c *site) putElement(namespace, worker string, e Element) {
	segment := Segment{Worker: worker, Elements: []Element{e}}
	c.Label(c.ctx, namespace, &segment)
	for key, data := range segment.Blobs(namespace) {
		Must(0, c.Store(0).Put(c.ctx, key, blob.Bytes(data)))
	}
}

func (c *site) wantElement(namespace string, position int, worker string) {
	c.t.Helper()
	if e, _, err := c.NewElementReader(c.Store(0), namespace, position).Find(c.ctx, position); e.Worker != worker {
		c.t.Errorf("got the record of %q and the error %v, want the record of %q", e.Worker, err, worker)
	}
}

func TestCollectionFreesAFullStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &disaster{t: t, mount: func(bool) {}, dice: rand.New(rand.NewPCG(0, 0))}
		t.Cleanup(func() { OpenS3 = nil })
		c := newSite(t, d.useS3())
		done := Must(c.run("in", "out"))
		d.setFault(s3test.Full)
		time.Sleep(time.Minute)
		c.remove(done)
		if _, err := c.Collect(c.ctx); d.has(done.output) {
			t.Errorf("the garbage is left, and the collection returned %v", err)
		}
	})
}
