package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// These kinds run mw on a standalone server, on a three-member ensemble and on Apache ZooKeeper.
var (
	mwKind   = mwOn("mw", mwServer)
	mwThree  = mwOn("mw-three", mwMembers)
	mwApache = mwOn("mw-apache", apacheServer, program{name: "zkServer.sh", places: []string{"/usr/share/zookeeper/bin"}, pack: "zookeeper"})
)

// In these kinds, the servers have access files, and the client and the worker use package mw.
var (
	mwToken      = withLibrary(mwKind, "mw-token", startWithTokens)
	mwThreeToken = withLibrary(mwThree, "mw-three-token", startWithTokens)
	mwAccess     = withLibrary(mwKind, "mw-access", startWithAccessFiles)
)

func withLibrary(k kind, name string, start func(context.Context, *trial) (queue, error)) kind {
	k.name, k.start, k.work = name, start, libraryWork
	k.figures = append([]string{"calls", "rest"}, common...)
	return k
}

func mwOn(name string, service func(*trial) (string, error), programs ...program) kind {
	return kind{
		name: name, programs: programs, figures: append([]string{"calls", "chain", "rest", "waiting", "command", "submit"}, common...),
		done: "the client has its result",
		work: mwWork, service: service,
		start: func(ctx context.Context, t *trial) (queue, error) {
			servers, err := startRoles(ctx, t)
			if err != nil {
				return nil, err
			}
			if err := t.startWorker(servers); err != nil {
				return nil, err
			}
			return openClient(servers, task.Spec{Handler: "nothing"})
		},
	}
}

// startRoles starts the servers and a master, and returns the servers' addresses.
func startRoles(ctx context.Context, t *trial) (string, error) {
	if err := startServers(ctx, t); err != nil {
		return "", err
	}
	return t.servers, t.startMaster()
}

func startServers(ctx context.Context, t *trial) (err error) {
	if t.version, err = t.versionOf("mw", "version"); err != nil {
		return err
	}
	servers, err := t.kind.service(t)
	if err != nil {
		return err
	}
	for address := range strings.SplitSeq(servers, ",") {
		if err := t.reachable(ctx, address); err != nil {
			return err
		}
	}
	t.servers = servers
	return nil
}

func (t *trial) startMaster(flags ...string) error {
	return t.start("master", t.command(t.found["mw"], append([]string{"master", "--listen", "127.0.0.1:0"}, flags...)...))
}

// issueAccess writes the access files of a secured trial. All servers share one file, because they share a host.
func (t *trial) issueAccess(servers string) error {
	if !t.isSecured {
		return nil
	}
	for _, args := range [][]string{
		{"access", "new", servers},
		{"access", "issue", "--role", "server", "127.0.0.1"},
		{"access", "issue", "--role", "master", "--host", "127.0.0.1", "master"},
	} {
		if _, err := t.runMW(context.Background(), args...); err != nil {
			return err
		}
	}
	return nil
}

// accessFile returns the path of a holder's access file, or "none" unless the trial is secured.
func (t *trial) accessFile(holder string) string {
	if !t.isSecured {
		return "none"
	}
	return filepath.Join(t.dir, holder+".access")
}

// runMW runs an mw command, and returns its output.
func (t *trial) runMW(ctx context.Context, args ...string) (string, error) {
	return runToEnd(ctx, t.command(t.found["mw"], args...))
}

// startMWServer starts one server.
func (t *trial) startMWServer(name, address string, flags ...string) error {
	cmd := t.command(t.found["mw"], append([]string{"server", "--listen", address, "--data", filepath.Join(t.dir, name)}, flags...)...)
	cmd.Env = append(cmd.Env, "MW_ACCESS="+t.accessFile("127.0.0.1"))
	return t.start(name, cmd)
}

// mwServer starts a standalone server.
func mwServer(t *trial) (string, error) {
	address, err := freeAddress()
	if err != nil {
		return "", err
	}
	if err := t.issueAccess(address); err != nil {
		return "", err
	}
	return address, t.startMWServer("server", address)
}

// mwMembers starts a three-member ensemble.
func mwMembers(t *trial) (string, error) {
	free, err := freeAddresses(6)
	if err != nil {
		return "", err
	}
	clients := free[:3]
	var members []string
	for i, address := range free[3:] {
		members = append(members, "--member", fmt.Sprintf("%d=%s", i+1, address))
	}
	if err := t.issueAccess(strings.Join(clients, ",")); err != nil {
		return "", err
	}
	for i, client := range clients {
		flags := append([]string{"--id", fmt.Sprint(i + 1)}, members...)
		if err := t.startMWServer(fmt.Sprintf("server-%d", i+1), client, flags...); err != nil {
			return "", err
		}
	}
	return strings.Join(clients, ","), nil
}

// apacheServer starts Apache ZooKeeper.
func apacheServer(t *trial) (string, error) {
	address, err := freeAddress()
	if err != nil {
		return "", err
	}
	_, port, _ := strings.Cut(address, ":")
	file := filepath.Join(t.dir, "zoo.cfg")
	text := fmt.Sprintf("dataDir=%s\nclientPort=%s\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\nmaxClientCnxns=0\n", filepath.Join(t.dir, "server"), port)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return "", err
	}
	cmd := t.command(t.found["zkServer.sh"], "start-foreground", file)
	cmd.Env = append(cmd.Env, "ZOO_LOG_DIR="+t.dir)
	return address, t.start("server", cmd)
}

// mwWork runs an mw worker with a no-op handler. It ignores the "done" callback, because mw's
// client can wait for results without the worker's help.
func mwWork(ctx context.Context, servers string, _ func()) error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	w, err := worker.New(worker.Config{
		Coordinator: coordinator.Config{Servers: strings.Split(servers, ",")},
		Slots:       slots, Dir: filepath.Join(dir, "worker"),
		Handlers: map[string]worker.Handler{"nothing": func(context.Context, worker.Task) ([]byte, error) { return nil, nil }},
	})
	if err != nil {
		return err
	}
	return w.Run(ctx, nil)
}

// mwClient submits copies of one task.
type mwClient struct {
	client *submit.Client
	spec   task.Spec

	mu   sync.Mutex     // protects last
	last *submit.Handle // the newest task
}

func openClient(servers string, spec task.Spec) (*mwClient, error) {
	c, err := submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: strings.Split(servers, ",")}})
	if err != nil {
		return nil, err
	}
	return &mwClient{client: c, spec: spec}, nil
}

func (c *mwClient) submit(ctx context.Context, n int) error {
	var h *submit.Handle
	if n == 1 {
		var err error
		if h, err = c.client.Submit(ctx, c.spec); err != nil {
			return err
		}
	} else {
		handles, err := c.client.SubmitMany(ctx, slices.Repeat([]task.Spec{c.spec}, n))
		if err != nil {
			return err
		}
		h = handles[n-1]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || h.ID() > c.last.ID() {
		c.last = h
	}
	return nil
}

// finish waits only for the newest task, because tasks start in ID order.
func (c *mwClient) finish(ctx context.Context) error { return awaitDone(ctx, c.last) }

func (c *mwClient) call(ctx context.Context) error {
	h, err := c.client.Submit(ctx, c.spec)
	if err != nil {
		return err
	}
	return awaitDone(ctx, h)
}

func awaitDone(ctx context.Context, h *submit.Handle) error {
	r, err := h.Wait(ctx)
	if err == nil && r.Status != task.StatusDone {
		err = fmt.Errorf("%s is %s", h.ID(), r.Status)
	}
	return err
}

func (c *mwClient) close() { _ = c.client.Close() }

// startCommands starts mw with a worker that runs commands.
func startCommands(ctx context.Context, t *trial, slots int) (queue, error) {
	servers, err := startRoles(ctx, t)
	if err != nil {
		return nil, err
	}
	cmd := t.command(t.found["mw"], "worker", "--slots", fmt.Sprint(slots), "--data", filepath.Join(t.dir, "worker"), "--listen", "127.0.0.1:0")
	if err := t.start("worker", cmd); err != nil {
		return nil, err
	}
	return openClient(servers, task.Spec{Argv: []string{"/bin/true"}})
}
