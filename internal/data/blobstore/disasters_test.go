package blobstore

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/s3/s3test"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

var (
	disasterSeeds = flag.Uint64("disaster.seeds", 2, "number of runs of TestLongDisasters for each back end")
	disasterSeed  = flag.Uint64("disaster.seed", 1, "seed of the first run")
)

// Uploads, removals, collections, failovers, backups, drills, recoveries and store errors occur in
// random order. No referenced blob may be deleted or read wrongly, and all garbage must go in the end.
func TestLongDisasters(t *testing.T) {
	for name, setUp := range map[string]func(*disaster) string{
		"s3": (*disaster).useS3, "directory": (*disaster).useDirectory, "failing disk": (*disaster).useFailingDisk,
	} {
		for seed := *disasterSeed; seed < *disasterSeed+*disasterSeeds; seed++ {
			t.Run(fmt.Sprint(name, ",seed=", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					d := &disaster{t: t, rng: rand.New(rand.NewPCG(seed, 0)), dice: rand.New(rand.NewPCG(seed, 1)), mount: func(bool) {}}
					t.Cleanup(func() { OpenS3 = nil })
					d.live = newSite(t, setUp(d))
					d.backUp()
					for range 80 {
						d.operate()
						time.Sleep(time.Duration(d.rng.IntN(8000)) * time.Millisecond)
						d.check()
					}
					d.finish()
				})
			})
		}
	}
}

// A disaster is the state of one run.
type disaster struct {
	t   *testing.T
	rng *rand.Rand

	has   func(key string) bool // bypasses the faults
	mount func(bool)

	live, drill *site
	tasks       []finishedTask // of the live cluster
	backups     []backup
	lost        map[string]time.Time // the outputs of tasks that a recovery has lost, with the time of the loss

	mu    sync.Mutex // protects the fields below
	dice  *rand.Rand
	fault s3test.Fault
}

type backup struct {
	disk  *waltest.Disk
	tasks []finishedTask
}

func (d *disaster) setFault(f s3test.Fault) {
	d.mu.Lock()
	d.fault = f
	d.mu.Unlock()
	d.mount(f == s3test.None)
}

// nextFault returns the fault of one request.
func (d *disaster) nextFault() s3test.Fault {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault == s3test.Full || d.dice.IntN(4) == 0 {
		return d.fault
	}
	return s3test.None
}

func (d *disaster) useS3() (url string) {
	server := s3test.New()
	server.Inject(func(s3test.Request) s3test.Fault { return d.nextFault() })
	OpenS3 = server.Open
	d.has = func(key string) bool {
		return slices.ContainsFunc(server.Keys(), func(k string) bool { return strings.HasSuffix(k, "/"+key) })
	}
	return "s3://bucket"
}

// useDirectory uses a directory that is unmounted during every fault.
func (d *disaster) useDirectory() (url string) {
	disk, mountPoint := d.t.TempDir(), filepath.Join(d.t.TempDir(), "mnt")
	d.has = func(key string) bool { return len(Must(filepath.Glob(filepath.Join(disk, "*", key)))) > 0 }
	d.mount = func(mounted bool) {
		synctest.Wait()
		if _ = os.Remove(mountPoint); mounted {
			Must(0, os.Symlink(disk, mountPoint))
		}
	}
	d.mount(true)
	return mountPoint
}

// useFailingDisk uses a directory whose single requests fail. Only an S3 location lets a test wrap a back end.
func (d *disaster) useFailingDisk() (url string) {
	disk := d.useDirectory()
	d.mount = func(bool) {}
	dir := Must(blob.CreateDir(filepath.Join(disk, "store")))
	OpenS3 = func(string, string, string) (blob.Backend, error) { return failingDisk{dir, d.nextFault}, nil }
	return "s3://disk"
}

type failingDisk struct {
	blob.Backend
	fault func() s3test.Fault
}

func (f failingDisk) do(ctx context.Context, request func() error) error {
	switch f.fault() {
	case s3test.Denied:
		return syscall.EACCES
	case s3test.SlowDown:
		return syscall.EIO
	case s3test.Timeout:
		return cmp.Or(async.Sleep(ctx, time.Minute), error(syscall.ETIMEDOUT))
	case s3test.LostResponse:
		return cmp.Or(request(), error(syscall.ESTALE))
	}
	return request()
}

func (f failingDisk) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	if f.fault() == s3test.Full {
		return syscall.ENOSPC
	}
	return f.do(ctx, func() error { return f.Backend.Put(ctx, key, size, r) })
}

func (f failingDisk) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	r, err := f.Backend.Get(ctx, key, offset)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	if len(data) > 0 && f.fault() == s3test.FlipBit {
		data[len(data)-1] ^= 1
	}
	return Must(blob.Bytes(data)()), f.do(ctx, func() error { return err })
}

func (f failingDisk) List(ctx context.Context, path string, yield func(blob.Object)) error {
	return f.do(ctx, func() error { return f.Backend.List(ctx, path, yield) })
}

func (f failingDisk) Delete(ctx context.Context, key string) error {
	return f.do(ctx, func() error { return f.Backend.Delete(ctx, key) })
}

func (d *disaster) operate() {
	switch op := d.rng.IntN(20); {
	case op < 6:
		if t, err := d.live.run(fmt.Sprint("input ", d.rng.IntN(8)), fmt.Sprint("output ", d.rng.Int())); err == nil {
			d.tasks = append(d.tasks, t)
		}
	case op < 8 && len(d.tasks) > 0:
		i := d.rng.IntN(len(d.tasks))
		d.live.remove(d.tasks[i])
		d.tasks = slices.Delete(d.tasks, i, i+1)
	case op < 11:
		if err := d.collect(d.live); errors.Is(err, ErrSuspended) {
			d.t.Fatalf("the live cluster has lost the store: %v", err)
		}
	case op == 11:
		d.live.restartMaster(d.rng.IntN(2))
	case op == 12:
		d.backUp()
	case op == 13:
		d.startDrill()
	case op == 14:
		d.recover()
	case op == 15:
		d.stopDrill()
		d.live = d.live.restartAfter(2 * PinLifetime)
	case op < 18:
		d.setFault(s3test.Denied + s3test.Fault(d.rng.IntN(int(s3test.LostResponse))))
	default:
		d.setFault(s3test.None)
	}
}

// collect requests a collection. A slow collection overlaps with the next operations.
func (d *disaster) collect(c *site) error {
	ctx, cancel := context.WithTimeout(c.ctx, 2*time.Second)
	defer cancel()
	_, err := c.Collect(ctx)
	return err
}

func (d *disaster) backUp() {
	d.backups = append(d.backups, backup{d.live.disk.Clone(), slices.Clone(d.tasks)})
}

// heal ends the faults, and waits for the requests that they have delayed.
func (d *disaster) heal() {
	d.setFault(s3test.None)
	time.Sleep(90 * time.Second)
}

// open starts a server on a random backup, which is either restored or plainly copied.
func (d *disaster) open() (c *site, tasks []finishedTask, restored bool) {
	d.stopDrill()
	b := d.backups[max(d.rng.IntN(len(d.backups)), d.rng.IntN(len(d.backups)))]
	if c, restored = openSite(d.t, b.disk), d.rng.IntN(2) == 0; restored {
		c.markRestored()
	}
	return c, slices.Clone(b.tasks), restored
}

// startDrill starts a copy that has no tasks, so it regards all blobs as garbage.
func (d *disaster) startDrill() {
	c, tasks, restored := d.open()
	for _, t := range tasks {
		c.remove(t)
	}
	if !restored { // the original must be able to respond to the challenge
		d.heal()
		defer time.Sleep(challengeWait)
	}
	d.drill = c.startMasters()
	if d.collect(c) == nil {
		d.t.Fatal("a copy has collected garbage")
	}
}

func (d *disaster) stopDrill() {
	if d.drill != nil {
		d.drill.stop()
	}
}

// recover replaces the live cluster with a backup. The former cluster keeps running, as a drill does.
func (d *disaster) recover() {
	c, tasks, _ := d.open()
	d.heal()
	_, err := c.startMasters().Adopt(c.ctx)
	if errors.Is(err, ErrRefused) {
		// Another master, of this cluster or of the former one, can update the claim at the same instant. The error advises a repeat.
		d.t.Log("repeating the adoption after:", err)
		time.Sleep(2*challengeWait + time.Second/2)
		_, err = c.Adopt(c.ctx)
	}
	Must(0, err)
	d.lost = map[string]time.Time{}
	for _, t := range d.tasks {
		d.live.remove(t)
		if !slices.ContainsFunc(tasks, func(other finishedTask) bool { return other.id == t.id }) {
			d.lost[t.output] = time.Now()
		}
	}
	d.live, d.drill, d.tasks = c, d.live, nil

	// The blobs of tasks that were removed after the backup may be gone. Verify must list exactly those.
	faults, _, err := c.Verify(c.ctx)
	for _, t := range Must(tasks, err) {
		intact := d.has(t.input) && d.has(t.output)
		if intact == slices.ContainsFunc(faults, func(f Fault) bool { return f.Task == t.id }) {
			d.t.Fatalf("%s: intact is %v, but the faults are %v", t.id, intact, faults)
		}
		if intact {
			d.tasks = append(d.tasks, t)
		} else {
			c.remove(t)
		}
	}
}

func (d *disaster) check() {
	for _, t := range d.tasks {
		if !d.has(t.input) || !d.has(t.output) {
			d.t.Fatalf("a blob of %+v was deleted", t)
		}
	}
	tree, next, err := readCounter(d.live.ctx, d.live.s)
	for key, since := range Must(d.lost, err) {
		if n, _ := taskOf(artifactNamespace(key), tree); n >= next && !d.has(key) { // a reused ID shares the namespace
			d.t.Fatalf("%s was deleted %v after the recovery", key, time.Since(since))
		}
	}
	if len(d.tasks) > 0 {
		key := d.tasks[d.rng.IntN(len(d.tasks))].output
		data, err := d.live.Store(0).ReadAll(d.live.ctx, key, MaxValue)
		if err == nil && blob.Sum(data) != blob.RefOf(key) || errors.Is(err, blob.ErrNotFound) {
			d.t.Fatalf("read %s: got %q and %v", key, data, err)
		}
	}
}

func (d *disaster) finish() {
	d.stopDrill()
	d.heal()
	c := d.live
	if faults, _, err := c.Verify(c.ctx); len(faults) > 0 || err != nil {
		d.t.Fatalf("verify: got %v and %v", faults, err)
	}
	for _, t := range d.tasks {
		c.remove(t)
	}
	Must(c.Collect(c.ctx))
	c = c.restartAfter(UnknownGrace)
	Must(c.Collect(c.ctx))
	if left := Must(c.Store(0).List(c.ctx, "")); len(left) > 0 {
		d.t.Errorf("garbage is left: %q", left)
	}
}
