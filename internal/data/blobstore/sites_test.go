package blobstore

import (
	"context"
	"crypto/rand"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A site is one copy of a cluster: a server, a client, and the services of two masters.
type site struct {
	*Client
	t       *testing.T
	ctx     context.Context
	disk    *waltest.Disk
	at      coordinator.Config
	s       *coordinator.Session
	masters [2]func() // each function stops one master
	stop    func()
}

// newSite starts an empty cluster with a new store.
func newSite(t *testing.T, url string) *site {
	c := openSite(t, waltest.New(1))
	Must(0, c.s.EnsureTree(c.ctx))
	c.startMasters()
	Must(c.Configure(c.ctx, Change{Location: &Location{URL: url}}))
	time.Sleep(challengeWait)
	return c
}

// openSite starts a cluster without masters on a copy of a server's disk, in virtual time.
func openSite(t *testing.T, disk *waltest.Disk) *site {
	disk = disk.Clone()
	server := zktest.NewServer(t, zktest.OnDisk(disk), zktest.InMemory, func(cfg *zkserver.Config) { cfg.Tick = SessionTimeout / 2 })
	c := connectSite(t, coordinator.Config{Servers: []string{server.Addr()}, SessionTimeout: SessionTimeout, Dial: server.Dial})
	disconnect := c.stop
	c.disk, c.stop = disk, sync.OnceFunc(func() {
		disconnect()
		c.disk = disk.Clone()
		server.Stop()
	})
	return c
}

// connectSite returns a cluster without masters on a running server.
func connectSite(t *testing.T, at coordinator.Config) *site {
	c := &site{t: t, ctx: t.Context(), at: at, masters: [2]func(){func() {}, func() {}}}
	c.s = c.connect()
	c.Client = NewClient(func(context.Context) (*coordinator.Session, error) { return c.s, nil }, nil)
	c.stop = sync.OnceFunc(func() {
		c.stopMasters()
		c.s.Close()
	})
	t.Cleanup(c.stop)
	return c
}

func (c *site) connect() *coordinator.Session { return Must(coordinator.Connect(c.ctx, c.at)) }

// setLocation changes the settings without a master, and creates no store.
func setLocation(ctx context.Context, s *coordinator.Session, url string) Settings {
	Must(0, ensureZnodes(ctx, s))
	return Must(update(ctx, s, func(s *Settings) bool {
		s.URL = url
		return true
	}))
}

// markRestored does what "mw server restore" adds to a plain copy.
func (c *site) markRestored() *site {
	data, _, err := c.s.Get(c.ctx, records.RestoreLogPath)
	Must(c.s.Set(c.ctx, records.RestoreLogPath, records.AppendRestore(Must(data, err), rand.Text()), coordinator.AnyVersion))
	return c
}

func (c *site) startMasters() *site {
	c.restartMaster(0)
	c.restartMaster(1)
	return c
}

func (c *site) stopMasters() {
	c.masters[0]()
	c.masters[1]()
}

// restartMaster replaces a master, and makes it the active master.
func (c *site) restartMaster(i int) {
	c.masters[i]()
	s := c.connect()
	_ = s.Delete(c.ctx, task.MasterPath, coordinator.AnyVersion)
	Must(s.Create(c.ctx, task.MasterPath, nil, coordinator.Ephemeral))
	ctx, cancel := context.WithCancel(c.ctx)
	var running sync.WaitGroup
	running.Go(func() { NewService(s, zerolog.Logger{}).Run(ctx, task.Direct{}) })
	c.masters[i] = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		s.Close()
	})
}

// restartAfter stops the cluster for some time, which is much cheaper than running it.
func (c *site) restartAfter(d time.Duration) *site {
	c.stop()
	time.Sleep(d)
	return openSite(c.t, c.disk).startMasters()
}

// A finishedTask is a task with an input and an output.
type finishedTask struct {
	id            task.ID
	input, output string // the keys
}

// run plays a client and a worker. After an error, no task remains.
func (c *site) run(input, output string) (finishedTask, error) {
	ref, err := c.PutInput(c.ctx, []byte(input))
	if err != nil {
		return finishedTask{}, err
	}
	id := c.submit(task.Spec{Shell: "cat", Inputs: &task.Inputs{Namespace: "shared", Stdin: string(ref)}})
	a := task.Artifacts{Namespace: Must(c.Namespace(c.ctx, id)), Stdout: string(blob.Sum([]byte(output)))}
	t := finishedTask{id, InputKey("shared", ref), ArtifactKey(a, a.Stdout)}
	if err := c.Store(ClientPatience).Put(c.ctx, t.output, blob.Bytes([]byte(output))); err != nil {
		Must(0, c.s.Delete(c.ctx, task.Path(id), coordinator.AnyVersion))
		return t, err
	}
	Must(c.s.Create(c.ctx, task.AttemptPath(id, 1), task.Attempt{Outcome: task.OutcomeDone, Artifacts: a}.Encode(), coordinator.Persistent))
	return t, nil
}

func (c *site) submit(spec task.Spec) task.ID {
	_, next, err := readCounter(c.ctx, c.s)
	Must(c.s.Create(c.ctx, task.Path(Must(next, err).TaskID()), spec.Encode(), coordinator.Persistent))
	return next.TaskID()
}

func (c *site) remove(t finishedTask) {
	Must(c.s.Multi(c.ctx,
		coordinator.DeleteOp(task.AttemptPath(t.id, 1), coordinator.AnyVersion),
		coordinator.DeleteOp(task.Path(t.id), coordinator.AnyVersion)))
}

func (c *site) wantStored(want bool, keys ...string) {
	c.t.Helper()
	for _, key := range keys {
		if has, err := c.Store(ClientPatience).Has(c.ctx, key); has != want || err != nil {
			c.t.Fatalf("the store has %s: got %v and %v, want %v", key, has, err, want)
		}
	}
}
