package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/blobtest"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A fixture is a store without masters. The test plays the master through the session s.
type fixture struct {
	t       *testing.T
	ctx     context.Context
	server  *zktest.Server
	chroot  string
	s       *coordinator.Session
	client  *Client
	backend *blobtest.Memory

	spec     task.Spec // refers to the manifest
	manifest []byte
	keys     []string // of the manifest, and then of its files
}

func newFixture(t *testing.T) *fixture { return newFixtureOn(t, NewServer(t), "/mw") }

func newFixtureOn(t *testing.T, server *zktest.Server, chroot string) *fixture {
	f := &fixture{t: t, ctx: t.Context(), server: server, backend: NewMemory(t)}
	root := f.connect(func() {})
	Must(root.Create(f.ctx, chroot, nil, coordinator.Persistent))
	root.Close()
	f.chroot = chroot
	f.s = f.connect(func() {})
	f.client = f.newClient()
	for _, path := range []string{task.TasksPath, task.SchedulesPath, task.HistoryPath} {
		f.create(path, nil)
	}
	setLocation(f.ctx, f.s, "s3://bucket")
	Must(0, f.backend.Put(f.ctx, blob.Marker, 0, strings.NewReader("")))
	Must(newClaimant(f.s).confirm(f.ctx, f.opened()))
	m := blob.Manifest{{Path: "a", Blob: blob.Sum([]byte("a"))}, {Path: "b", Blob: blob.Sum([]byte("b"))}}
	f.manifest = m.Encode()
	f.spec = task.Spec{Shell: "true", Inputs: &task.Inputs{Namespace: "shared", Files: string(blob.Sum(f.manifest))}}
	f.keys = []string{InputKey("shared", f.spec.Inputs.Files), InputKey("shared", m[0].Blob), InputKey("shared", m[1].Blob)}
	return f
}

func (f *fixture) newClient() *Client {
	return NewClient(func(context.Context) (*coordinator.Session, error) { return f.s, nil }, nil)
}

// connect returns a session that calls the given function before it sends anything.
func (f *fixture) connect(beforeWrite func()) *coordinator.Session {
	s := Must(coordinator.Connect(f.ctx, coordinator.Config{Servers: []string{f.server.Addr()}, Chroot: f.chroot, SessionTimeout: SessionTimeout, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := f.server.Dial(ctx, network, addr)
		return hookedConn{conn, beforeWrite}, err
	}}))
	f.t.Cleanup(func() { s.Close() })
	return s
}

type hookedConn struct {
	net.Conn
	beforeWrite func()
}

func (c hookedConn) Write(p []byte) (int, error) {
	c.beforeWrite()
	return c.Conn.Write(p)
}

func (f *fixture) create(path string, data []byte) {
	Must(f.s.Create(f.ctx, path, data, coordinator.Persistent))
}

func (f *fixture) delete(path string) { Must(0, f.s.Delete(f.ctx, path, coordinator.AnyVersion)) }

// put stores a blob without a pin.
func (f *fixture) put(namespace, content string) (key string) {
	key = blob.Key(namespace, blob.Sum([]byte(content)))
	Must(0, f.client.Store(0).Put(f.ctx, key, blob.Bytes([]byte(content))))
	return key
}

// putInputs stores the manifest and its files, as if their pin had expired.
func (f *fixture) putInputs() {
	for _, content := range []string{string(f.manifest), "a", "b"} {
		f.put("inputs/shared", content)
	}
}

// upload follows the protocol of a client that has the files.
func (f *fixture) upload() {
	Must(0, f.client.Pin(f.ctx, Root{f.keys[0], true}))
	for i, content := range []string{string(f.manifest), "a", "b"} {
		if len(Must(f.client.Missing(f.ctx, f.keys[i:i+1]))) > 0 {
			f.put("inputs/shared", content)
		}
	}
}

func (f *fixture) submit(n task.Seq, spec task.Spec) { f.create(task.Path(n.TaskID()), spec.Encode()) }

// archive moves a task to the history.
func (f *fixture) archive(n task.Seq, spec task.Spec) {
	block := task.ParseHistory(task.HistoryOf(n), nil)
	block.Add(task.Finished{ID: n.TaskID(), Spec: task.Inline(spec.Encode()), Status: task.StatusDone})
	Must(f.s.Multi(f.ctx,
		coordinator.CreateOp(task.HistoryBlockPath(task.HistoryOf(n)), block.Encode(), coordinator.Persistent),
		coordinator.DeleteOp(task.Path(n.TaskID()), coordinator.AnyVersion)))
}

func (f *fixture) opened() *openStore {
	return &openStore{Backend: f.backend, root: Must(f.client.Settings(f.ctx)).root()}
}

// collector returns the collector of a master that has been running for a while.
func (f *fixture) collector(s *coordinator.Session) *collector {
	c := newCollector(s)
	c.claimant.established = f.opened().root
	return c
}

// skipGrace enters all blobs into the ledger, as if the cluster had once referred to them.
func (f *fixture) skipGrace() {
	items := map[string]evidence{}
	for _, key := range append(f.backend.Keys(), f.keys...) {
		items[cmp.Or(artifactNamespace(key), key)] = referenced
	}
	items[Must(f.client.Namespace(f.ctx, task.Seq(0).TaskID()))] = referenced
	l, _ := ledger{Incarnation: Must(readClaim(f.ctx, f.s, f.opened().root.storeID())).Name}.next(items, time.Now())
	Must(0, writeRecord(f.ctx, f.backend, ledgerKey, string(encode(l))))
}

func (f *fixture) collect(s *coordinator.Session) error {
	return f.collector(s).runIfDue(f.ctx, f.opened(), true)
}

func (f *fixture) wantKeys(want ...string) {
	f.t.Helper()
	if got := f.backend.Keys(); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		f.t.Errorf("the store has %q, want %q", got, want)
	}
}

// Each change moves or creates a reference. It happens before the collector's first request, then
// before its second request, and so on. The referenced blobs must always survive, and garbage must not.
func TestLongCollectionAtEveryInterleaving(t *testing.T) {
	workflow := func(f *fixture) task.Spec {
		return task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: strings.Repeat("large", 500), Spec: f.spec}}}}
	}
	// Each function prepares the state, and returns the change.
	for name, prepare := range map[string]func(f *fixture) func(){
		"a client uploads new inputs": func(f *fixture) func() { return f.upload },
		"a client uploads inputs that are garbage": func(f *fixture) func() {
			f.putInputs()
			return f.upload
		},
		"a client uploads a new manifest of files that are garbage": func(f *fixture) func() {
			f.put("inputs/shared", "a")
			return f.upload
		},
		"a task is retried while it is removed": func(f *fixture) func() {
			f.putInputs()
			return func() {
				if _, err := f.client.Retain(f.ctx, f.spec); errors.Is(err, blob.ErrNotFound) {
					f.upload() // as the error advises
				} else {
					Must(0, err)
				}
			}
		},
		"a task in the history is retried and removed": func(f *fixture) func() {
			f.putInputs()
			f.submit(0, f.spec)
			f.archive(0, f.spec)
			return func() {
				Must(f.client.Retain(f.ctx, f.spec))
				f.submit(1, f.spec)
				f.delete(task.HistoryBlockPath(0))
			}
		},
		"a task is archived": func(f *fixture) func() {
			f.putInputs()
			f.submit(0, f.spec)
			f.keys = append(f.keys, f.put(Must(f.client.Namespace(f.ctx, task.Seq(0).TaskID())), "output"))
			return func() { f.archive(0, f.spec) }
		},
		"a new task uploads an artifact": func(f *fixture) func() {
			return func() {
				f.submit(0, task.Spec{Shell: "true"})
				f.keys = []string{f.put(Must(f.client.Namespace(f.ctx, task.Seq(0).TaskID())), "output")}
			}
		},
		"a schedule runs and is removed": func(f *fixture) func() {
			f.putInputs()
			f.create(task.SchedulePath("s"), encode(task.Schedule{Cron: "@daily", Spec: task.Inline(workflow(f).Encode())}))
			return func() {
				f.submit(0, workflow(f))
				f.delete(task.SchedulePath("s"))
			}
		},
		"a workflow creates its step and is archived without its plan": func(f *fixture) func() {
			f.putInputs()
			f.submit(0, workflow(f))
			return func() {
				f.submit(1, f.spec)
				f.archive(0, workflow(f))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, at := NewServer(t), int32(1)
				for newFixtureOn(t, server, fmt.Sprint("/", at)).collectWithChange(prepare, at) {
					if at++; t.Failed() {
						t.Fatalf("the change came before request %d", at-1)
					}
				}
				if at < 10 {
					t.Errorf("a collection made only %d requests", at-1)
				}
			})
		})
	}
}

// collectWithChange runs a collection, and makes a change before the request with the given number.
// It reports whether the collection has made that many requests.
func (f *fixture) collectWithChange(prepare func(*fixture) func(), at int32) bool {
	defer f.s.Close()
	f.put("inputs/shared", "garbage")
	f.put(Must(f.client.Namespace(f.ctx, task.Seq(99).TaskID())), "garbage")
	change, changed := prepare(f), make(chan struct{})
	f.skipGrace()
	var requests atomic.Int32
	requests.Store(at) // the count starts after the connection is made
	step := func() {
		if requests.Add(1) == at {
			go func() { defer close(changed); change() }()
			time.Sleep(100 * time.Millisecond) // until the change is complete, or waits for the sweep
		}
	}
	s := f.connect(step)
	defer s.Close()
	f.backend.Before = func(string, string) { step() }
	requests.Store(0)
	Must(0, f.collect(s))
	if requests.Swap(at) < at {
		return false
	}
	<-changed
	f.wantKeys(f.keys...)
	return true
}

// A collection can end after it has deleted a manifest's file, but not the manifest.
func TestRetainChecksTheFilesOfAManifestWithoutAPin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.putInputs()
		Must(0, f.backend.Delete(f.ctx, f.keys[2]))
		for range 2 { // the first call's pin must not convince the second call
			if _, err := f.client.Retain(f.ctx, f.spec); !errors.Is(err, blob.ErrNotFound) {
				t.Errorf("got %v, want ErrNotFound", err)
			}
		}
		f.upload()
		Must(f.client.Retain(f.ctx, f.spec))
	})
}

// The inputs of a workflow's plan are only in the definition, not in the history's record.
func TestArchivedDefinitionKeepsItsInputs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.putInputs()
		f.skipGrace()
		f.spec.Shell = strings.Repeat(": ", 2000)
		spec := task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: f.spec}}}}
		block, parts := task.ParseHistory(0, nil), make(records.DefinitionParts)
		block.Add(task.Finished{ID: task.Seq(0).TaskID(), Spec: task.Inline(spec.Encode()), Status: task.StatusSkipped}.ShortWith(parts))
		f.create(records.DefinitionsPath, nil)
		for digest, content := range parts {
			f.create(digest.Path(), records.PackDefinition(content))
		}
		f.create(task.HistoryBlockPath(0), block.Encode())
		Must(0, f.collect(f.s))
		f.wantKeys(f.keys...)
		f.delete(task.HistoryBlockPath(0))
		Must(0, f.collect(f.s))
		f.wantKeys()
	})
}

func TestPinsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.upload()
		time.Sleep(PinLifetime - time.Second)
		Must(0, f.collect(f.s))
		f.wantKeys(f.keys...)
		time.Sleep(2 * time.Second)
		Must(0, f.collect(f.s))
		f.wantKeys()
		if pins, _, err := f.s.Children(f.ctx, pinsPath); len(pins) > 0 || err != nil {
			t.Errorf("pins: got %v and %v, want none", pins, err)
		}
	})
}

// Clients stop waiting for a sweep when its session has expired, so that sweep must delete no more.
func TestCollectorStopsWithItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		for i := range 5 * Concurrency {
			f.put("inputs/shared", fmt.Sprint(i))
		}
		f.skipGrace()
		var partitioned atomic.Bool
		healed := make(chan struct{})
		s := f.connect(func() {
			if partitioned.Load() {
				<-healed
			}
		})
		f.backend.Before = func(method, _ string) {
			if method == "Delete" {
				partitioned.Store(true)
				time.Sleep(SessionTimeout + time.Second)
			}
		}
		ctx, cancel := context.WithTimeout(f.ctx, 4*SessionTimeout)
		defer cancel()
		time.AfterFunc(2*SessionTimeout, func() { close(healed) })
		if _, err := f.collector(s).collect(ctx, f.opened(), time.Now()); !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("got %v, want ErrSessionLost", err)
		}
		if left := len(f.backend.Keys()); left != 4*Concurrency {
			t.Errorf("%d blobs are left, want %d", left, 4*Concurrency)
		}
	})
}

func TestDamagedManifestKeepsOnlyItsNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.putInputs()
		f.submit(0, f.spec)
		f.put("inputs/user-1", "garbage")
		f.put("tasks/old/task-0000000000", "garbage")
		f.skipGrace()
		Must(0, f.backend.Put(f.ctx, f.keys[0], 0, strings.NewReader(strings.ToUpper(string(f.manifest)))))
		Must(0, f.collect(f.s))
		f.wantKeys(f.keys...)
		if got := Must(f.client.Settings(f.ctx)); got.Blobs != 3 || !strings.Contains(got.Error, f.keys[0]) {
			t.Errorf("got %+v, want 3 blobs and an error that names the manifest", got.Usage)
		}
	})
}

// Every upload comes from a new process, as with "mw submit" in a loop.
func TestBudgetHoldsAcrossProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		Must(f.client.Configure(f.ctx, Change{Budget: new(int64(1000))}))
		fill := func(round, want int) {
			t.Helper()
			for got := 0; got <= want; got++ {
				_, err := f.newClient().PutInput(f.ctx, fmt.Appendf(nil, "%0150d%0150d", round, got))
				if got < want && err != nil || got == want && (!errors.Is(err, ErrOverBudget) || !strings.Contains(err.Error(), "900B of 1000B")) {
					t.Fatalf("round %d, upload %d: got %v, want room for %d uploads", round, got+1, err, want)
				}
			}
		}
		fill(1, 3)
		Must(0, f.collect(f.s)) // measured uploads must not count twice
		fill(2, 0)
		time.Sleep(2 * PinLifetime)
		Must(0, f.collect(f.s))
		fill(3, 3)
	})
}
