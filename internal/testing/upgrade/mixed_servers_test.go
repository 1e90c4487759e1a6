package upgrade_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/difftest"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
)

// Every member evaluates each write itself, so both versions must agree on its effect, even if the
// write is malformed.
func TestInteropPreviousReleaseAgreesOnRandomWrites(t *testing.T) {
	previous := previousBinary(t)
	t.Parallel()
	dir := t.TempDir()
	program := filepath.Join(dir, "mw")
	install(t, previous, program)
	c := start(t, clustertest.Config{Binary: program, Dir: dir, Members: 3, ServerFlags: []string{
		"--set", "DigestAuthenticationProvider.superDigest=" + reference.SuperDigest,
		"--set", "znode.container.checkIntervalMs=3600000",
	}})
	upgraded, released := c.Members()[0], c.Members()[1]
	install(t, current, program)
	stop(t, upgraded)
	check(t, upgraded.Start())
	check(t, c.AwaitServer(t.Context()))

	for seed := range uint64(20) {
		sendRandomWrites(t, c.Members()[seed%2].Addr, seed)
	}
	var tree string
	await(t, "equal trees", func() bool { // A dump can fail during an election, or while a member catches up.
		ours, err1 := tryDumpTree(t.Context(), upgraded.Addr)
		theirs, err2 := tryDumpTree(t.Context(), released.Addr)
		if err := errors.Join(err1, err2); err != nil {
			t.Log(err)
			return false
		}
		tree = ours
		return ours == theirs
	})
	if n := strings.Count(tree, "\n"); n < 100 {
		t.Errorf("the writes left only %d znodes", n)
	}
}

// sendRandomWrites pipelines the writes of a random request stream, below a root of their own.
func sendRandomWrites(t *testing.T, addr string, seed uint64) {
	c := must(client.Dial(t.Context(), client.Config{Servers: []string{addr}, SessionTimeout: 40 * time.Second}))(t)
	defer c.Close()
	root := difftest.Root[:len(difftest.Root)-1] + string(rune('a'+seed))
	createRoot := func() bool {
		_, err := c.Create(t.Context(), root, nil, wire.FlagPersistent, client.OpenACL)
		return err == nil || client.CodeOf(err) == wire.NodeExists
	}
	await(t, root, createRoot)
	writes := []wire.Op{wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer, wire.OpCreateTTL,
		wire.OpDelete, wire.OpSetData, wire.OpSetACL, wire.OpMulti}
	for _, step := range difftest.Generate(difftest.Member, seed, 500).Steps {
		for _, q := range step.Requests {
			if slices.Contains(writes, q.Op) {
				body := rawBody(strings.ReplaceAll(string(q.Body), difftest.Root, root))
				check(t, c.Send(t.Context(), &client.Call{Op: q.Op, Request: body, Done: func(*client.Call) {}}))
			}
		}
	}
	await(t, "the replies", createRoot)
}

// A rawBody is an encoded request body.
type rawBody string

func (r rawBody) Append(b []byte) []byte { return append(b, r...) }
func (rawBody) Decode(*wire.Decoder)     {}

// Released processes call exists on znodes that their role may not read.
func TestInteropPreviousReleaseRolesOnCurrentServer(t *testing.T) {
	program := previousBinary(t)
	t.Parallel()
	dir := t.TempDir()
	issuers := withRecording("access", releases)
	recorded(issuers[len(issuers)-1]).unpack(t, "access", dir)
	for _, file := range must(filepath.Glob(dir + "/*"))(t) {
		check(t, os.Chmod(file, 0o600))
	}
	file := func(name string) string { return filepath.Join(dir, name+".access") }
	via := withEnv(map[string][]string{
		"server": {"MW_ACCESS=" + file("127.0.0.1")},
		"master": {"MW_ACCESS=" + file("master")},
		"worker": {"MW_ACCESS=" + file("worker")},
	})
	server := start(t, clustertest.Config{Binary: current, Via: via})
	c := start(t, clustertest.Config{Binary: program, Servers: server.Servers(), Via: via, SessionTimeout: 40 * time.Second})
	must(c.StartMaster("master"))(t)
	must(c.StartWorker("worker", 1))(t)
	as := func(role string, args ...string) string {
		return mw(t, c, append([]string{"--access", file(role)}, args...)...)
	}

	await(t, "the queue", func() bool {
		_, err := try(t, c, "--access", file("viewer"), "zk", "get", "/master")
		return err == nil
	})
	as("client", "submit", "true")
	as("viewer", "ps")
	as("client", "zk", "create", "/secrets/PASSWORD", "12345")
	if _, err := try(t, c, "--access", file("client"), "zk", "get", "/secrets/PASSWORD"); err == nil {
		t.Fatal("the client role can read a secret")
	}
	if got := as("client", "submit", "--secret", "PASSWORD", "echo ${#PASSWORD}"); got != "5\n" {
		t.Errorf("length of the secret: got %q, want 5", got)
	}
	want := as("master", "-o", "json", "secret", "ls")
	for _, role := range []string{"client", "viewer"} {
		if got := as(role, "-o", "json", "secret", "ls"); got != want {
			t.Errorf("secrets as a %s: got %s, want %s", role, got, want)
		}
	}
}
