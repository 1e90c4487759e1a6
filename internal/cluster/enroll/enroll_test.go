package enroll

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A fixture is a registry with the server h1, and its HTTPS service.
type fixture struct {
	*Registry
	t       *testing.T
	zk      *zktest.Server
	servers []string
}

func newFixture(t *testing.T) fixture {
	zk := zktest.NewServer(t)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != zk.Addr() { // All hosts are down.
			return nil, syscall.ECONNREFUSED
		}
		return zk.Dial(ctx, network, addr)
	}
	r := Open(coordinator.Config{Servers: []string{zk.Addr()}, Dial: dial, SessionTimeout: time.Minute}, zerolog.Nop())
	t.Cleanup(func() { r.Close() })
	c := must(NewCluster("h1", "h1.test", time.Hour))
	must(r.Bootstrap(t.Context(), Grant{Cluster: c}, "first"))
	file := filepath.Join(t.TempDir(), "access")
	must(0, os.WriteFile(file, must(c.Issue(task.RoleServer, "h1", nil)), 0o600))
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	var wg sync.WaitGroup
	wg.Go(func() { must(0, r.Serve(t.Context(), l, file)) })
	t.Cleanup(wg.Wait)
	return fixture{r, t, zk, []string{l.Addr().String()}}
}

func (f fixture) token(role Role) Token { return must(f.CreateToken(f.t.Context(), role, 0)) }

func (f fixture) send(t Token, q JoinRequest) (Grant, error) {
	return Join(f.t.Context(), t, f.servers, q)
}

func request(name string, role Role) JoinRequest {
	return JoinRequest{Name: name, Role: role, Address: name + ".test", Secret: rand.Text()}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	worker, server, revoked := f.token(Worker), f.token(Server), f.token(Worker)
	must(0, f.RevokeToken(t.Context(), revoked.ID))
	edited, otherCA, mistyped := worker, worker, worker
	edited.Role, otherCA.CAHash, mistyped.Secret = Server, hashOf("other"), "typo"
	sameAddress, loopback := request("h2", Server), request("h2", Server)
	sameAddress.Address, loopback.Address = "h1.test", ""
	for _, c := range []struct {
		token Token
		q     JoinRequest
		want  string
	}{
		{must(f.CreateToken(t.Context(), Worker, -time.Second)), request("w1", Worker), "expired at"},
		{revoked, request("w1", Worker), "revoked"},
		{mistyped, request("w1", Worker), "wrong secret"},
		{otherCA, request("w1", Worker), "CA does not match"},
		{edited, request("h2", Server), "is for a worker, not a server"},
		{server, request("w1", Worker), "is for a server, not a worker"},
		{worker, request("h1", Worker), "name of a server"},
		{worker, request("a/b", Worker), "invalid name"},
		{worker, request("w1", "master"), "invalid name, role"},
		{server, sameAddress, "address of the server h1"},
		{server, loopback, "cannot reach each other"},
	} {
		_, err := f.send(c.token, c.q)
		if _, ok := errors.AsType[Refusal](err); !ok || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want a refusal with %q", err, c.want)
		}
	}
	if hosts := must(f.Hosts(t.Context())); len(hosts) != 1 {
		t.Errorf("refused hosts were stored: %v", hosts)
	}
}

func TestWorkerLifecycle(t *testing.T) {
	t.Parallel()
	f, ctx, q := newFixture(t), t.Context(), request("w1", Worker)
	token := f.token(Worker)
	must(f.send(token, q)) // The host loses this reply.
	must(0, f.RevokeToken(ctx, token.ID))
	g := must(f.send(token, q))
	file := must(access.Parse("grant", []byte(g.Access)))
	if file.Role != task.RoleWorker || g.Authority != "" {
		t.Fatalf("a worker received the role %s and %d bytes of the authority", file.Role, len(g.Authority))
	}
	renewal := Renewal{Name: q.Name, Secret: q.Secret, Revision: g.Revision}
	if next := must(Renew(ctx, file, f.servers, renewal)); next.Access != "" {
		t.Error("an unchanged cluster issued a new file")
	}
	must(0, f.Rotate(ctx, false))
	if next := must(Renew(ctx, file, f.servers, renewal)); next.Access == "" || next.Authority != "" {
		t.Error("a rotation must issue a new file, and nothing else")
	}
	if err := f.Rotate(ctx, true); err == nil || !strings.Contains(err.Error(), "h1, w1") {
		t.Errorf("finishing before the hosts use their new files: %v", err)
	}
	if _, err := Renew(ctx, file, f.servers, Renewal{Name: "h1", Secret: q.Secret}); !errors.Is(err, ErrUnknown) {
		t.Errorf("renewal under another name: %v", err)
	}
	must(0, f.Remove(ctx, "w1"))
	if _, err := Renew(ctx, file, f.servers, renewal); !errors.Is(err, ErrRemoved) {
		t.Errorf("renewal after the removal: %v", err)
	}
	var actions []string
	for _, e := range must(audit.Log{Sessions: f.sessions}.Read(ctx, audit.Query{})) {
		actions = append(actions, strings.TrimPrefix(e.Action, "cluster "))
	}
	if got := strings.Join(actions, ","); got != "init,token create,join,token revoke,rotate,remove" {
		t.Errorf("the audit log has %s", got)
	}
}

func TestServersGetDistinctAndStableIDs(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	token := f.token(Server)
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() { must(f.send(token, request(fmt.Sprint("s", i), Server))) })
	}
	wg.Wait()
	g := must(f.send(token, request("h1", Server))) // reinstalled
	for i, m := range g.Members {
		if m.ID != i+1 || len(g.Members) != 5 {
			t.Fatalf("the members are %v", g.Members)
		}
	}
	moved := request("h1", Server)
	moved.Address = "moved.test"
	if m, _ := must(f.send(token, moved)).Member("h1"); !reflect.DeepEqual(m, Member{6, "h1", "moved.test", []int{1}}) {
		t.Errorf("the moved server is %v", m)
	}
}

func TestPinAcceptsOnlyServers(t *testing.T) {
	c := must(NewCluster("h1", "h1.test", time.Hour))
	for _, role := range task.Roles() {
		text := must(c.Issue(role, "h1", nil))
		own := must(tls.X509KeyPair(text, text))
		root := must(x509.ParseCertificate(own.Certificate[1]))
		api, isAPI := must(access.Parse("file", text)).APICertificate()
		if isAPI && verifyPinned([]*x509.Certificate{api.Leaf, root}, must(c.CAHash())) == nil {
			t.Errorf("the API certificate of a %s is accepted", role)
		}
		if err := verifyPinned([]*x509.Certificate{own.Leaf, root}, must(c.CAHash())); (err == nil) != (role == task.RoleServer) {
			t.Errorf("the certificate of a %s: %v", role, err)
		}
	}
}

func FuzzParseToken(f *testing.F) {
	valid := Token{Worker, "id", "secret", hashOf("ca"), []string{"my_host", "fd00::1"}}.String()
	if _, err := ParseToken("\ufeff" + valid + "\r\n"); err != nil {
		f.Fatal(err)
	}
	f.Add(valid)
	f.Add(valid[:40])
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken(text); err == nil && !strings.Contains(text, token.String()) {
			t.Errorf("%q was parsed as %q", text, token)
		}
	})
}

func TestOnlyARecordedRemovalCounts(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	token, lost, replaced, server := f.token(Worker), request("w1", Worker), request("w2", Worker), request("h2", Server)
	file := must(access.Parse("grant", []byte(must(f.send(token, lost)).Access)))
	must(f.send(token, replaced))
	must(f.send(token, request("w2", Worker)))
	c := must(f.send(f.token(Server), server)).Cluster
	must(0, must(f.sessions.Session(ctx)).Delete(ctx, hostPath("w1"), coordinator.AnyVersion)) // as a restore does
	for range 2 {
		must(f.Bootstrap(ctx, Grant{Cluster: must(c.WithOnlyServer("h1", "moved.test"))}, "first"))
	}
	for q, want := range map[JoinRequest]error{lost: ErrUnknown, replaced: ErrRemoved, server: ErrRemoved, {Name: "h1", Secret: "first"}: nil} {
		if _, err := Renew(ctx, file, f.servers, Renewal{Name: q.Name, Secret: q.Secret}); !errors.Is(err, want) {
			t.Errorf("renewal of %s: got %v, want %v", q.Name, err, want)
		}
	}
	must(f.send(token, lost))
	must(Renew(ctx, file, f.servers, Renewal{Name: lost.Name, Secret: lost.Secret}))
}

// rotations returns the cluster after each of n steps, which alternately start and finish a rotation.
func rotations(c Cluster, n int) (steps []Cluster) {
	a := must(c.OpenAuthority())
	for i := range n {
		must(0, []func() error{a.Rotate, a.Finish}[i%2]())
		c.Authority = string(must(a.Encode()))
		steps = append(steps, c)
	}
	return steps
}

func TestAuthoritiesAreOrdered(t *testing.T) {
	first, other := must(NewCluster("h1", "h1.test", time.Hour)), must(NewCluster("h1", "h1.test", time.Hour))
	steps := append([]Cluster{first}, rotations(first, 6)...)
	for i, a := range steps {
		for j, b := range steps {
			if a.Supersedes(b) != (i > j) || !a.IsSameCluster(b) {
				t.Errorf("steps %d and %d: Supersedes = %t, IsSameCluster = %t", i, j, a.Supersedes(b), a.IsSameCluster(b))
			}
		}
		if a.IsSameCluster(other) {
			t.Errorf("step %d belongs to another cluster", i)
		}
	}
}

func TestRestoredDataDoesNotUndoARotation(t *testing.T) {
	t.Parallel()
	f, ctx, q := newFixture(t), t.Context(), request("w1", Worker)
	token := f.token(Worker)
	old := must(access.Parse("grant", []byte(must(f.send(token, q)).Access)))
	must(Renew(ctx, old, f.servers, Renewal{Name: q.Name, Secret: q.Secret}))
	rotated := rotations(must(f.load(ctx)).Cluster, 2)[1]

	server := Open(f.cfg, zerolog.Nop())
	defer server.Close()
	server.Own = func() Cluster { return rotated }
	if must(server.load(ctx)).Authority != rotated.Authority {
		t.Fatal("the server has returned to the replaced authority")
	}
	if _, err := Renew(ctx, old, f.servers, Renewal{Name: q.Name, Secret: q.Secret}); !errors.Is(err, ErrUnknown) {
		t.Errorf("renewal with a revoked certificate: %v", err)
	}
	if _, err := f.send(token, q); err == nil || !strings.Contains(err.Error(), "predates a rotation") {
		t.Errorf("repeated join with a revoked token: %v", err)
	}
	current := must(access.Parse("grant", must(rotated.Issue(task.RoleWorker, q.Name, nil)))).TLS()
	current.VerifyConnection = nil // The fixture's service still has a certificate of the first CA.
	renewal := Renewal{Name: q.Name, Secret: q.Secret, CAHash: must(rotated.CAHash())}
	if g, err := post(ctx, current, f.servers, renewRoute, func(string) any { return renewal }); err != nil || g.Access == "" {
		t.Errorf("renewal with a current certificate: %v", err)
	}
}

func TestJoinCanAskBeforeItReplacesAHost(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	token, first, second := f.token(Worker), request("w1", Worker), request("w1", Worker)
	first.KeepsOthers, second.KeepsOthers = true, true
	must(f.send(token, first))
	file := must(access.Parse("grant", []byte(must(f.send(token, first)).Access))) // A host does not replace itself.
	_, err := f.send(token, second)
	if _, ok := errors.AsType[NameInUse](err); !ok || !strings.Contains(err.Error(), "worker w1 at w1.test, which joined") {
		t.Errorf("joining under a used name: %v", err)
	}
	renewal := Renewal{Name: first.Name, Secret: first.Secret}
	must(Renew(t.Context(), file, f.servers, renewal))
	second.KeepsOthers = false
	must(f.send(token, second))
	if _, err := Renew(t.Context(), file, f.servers, renewal); !errors.Is(err, ErrRemoved) {
		t.Errorf("renewal after the replacement: %v", err)
	}
}

// A restored server answers clients before it has stored its own member list. A standalone server never stores a list,
// so it stays in that state for the whole test.
func TestRestoreRemovesServersBeforeTheMemberListIsStored(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	must(f.send(f.token(Server), request("h2", Server)))
	old := must(f.send(f.token(Server), request("h3", Server))).Cluster
	restored := must(old.WithOnlyServer("h1", "h1.test"))
	f.Close()
	f.zk.Stop()
	var file bytes.Buffer
	must(0, zkserver.BackupDir(ctx, f.zk.Dir(), &file))
	b := must(zkserver.ReadBackup(&file))
	var config []byte
	for _, m := range old.Members {
		config = fmt.Appendf(config, "server.%s\n", m.Spec())
	}
	b.Tree.Apply(tree.Txn{Zxid: b.Zxid, Op: tree.SetConfig{Data: config}})
	b.EndSessions()
	dir := t.TempDir()
	must(0, b.Restore(dir))
	zk := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.Dir = dir })
	r := Open(coordinator.Config{Servers: []string{zk.Addr()}, SessionTimeout: time.Minute}, zerolog.Nop())
	defer r.Close()

	if g := must(r.Bootstrap(ctx, Grant{Cluster: restored}, "first")); len(g.Members) != 3 {
		t.Errorf("servers that may still vote were removed: %v", g.Members)
	}
	g := must(r.Bootstrap(ctx, Grant{Cluster: restored, IsOnlyVoter: true}, "first"))
	if !reflect.DeepEqual(g.Members, restored.Members) || g.IsOnlyVoter {
		t.Fatalf("got the members %v and IsOnlyVoter = %t, want %v and false", g.Members, g.IsOnlyVoter, restored.Members)
	}
	if hosts := must(readAll[Host](ctx, must(r.sessions.Session(ctx)), hostsPath)); len(hosts) != 1 {
		t.Errorf("the hosts are %v", hosts)
	}
	if e := must(audit.Log{Sessions: r.sessions}.Read(ctx, audit.Query{Limit: 1})); e[0].Action != "cluster restore" {
		t.Errorf("the audit log ends with %v", e)
	}
}

func TestFinishedRotationRemovesJoinTokensFromTheList(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	f.token(Worker)
	must(0, f.Rotate(ctx, false))
	fresh := f.token(Worker)
	if tokens := must(f.Tokens(ctx)); len(tokens) != 2 {
		t.Errorf("during the rotation, the tokens are %v", tokens)
	}
	must(f.renew(ctx, Renewal{Name: "h1", Secret: "first", CAHash: fresh.CAHash}))
	must(0, f.Rotate(ctx, true))
	if tokens := must(f.Tokens(ctx)); len(tokens) != 1 || tokens[0].ID != fresh.ID {
		t.Errorf("after the rotation, the tokens are %v, want only %s", tokens, fresh.ID)
	}
}

func TestOnlyAWorkersAddressFollowsItsRenewals(t *testing.T) {
	t.Parallel()
	f, ctx, q := newFixture(t), t.Context(), request("w1", Worker)
	token := f.token(Worker)
	file := must(access.Parse("grant", []byte(must(f.send(token, q)).Access)))
	must(Renew(ctx, file, f.servers, Renewal{Name: q.Name, Secret: q.Secret}))
	must(Renew(ctx, file, f.servers, Renewal{Name: "h1", Secret: "first"}))
	must(f.renew(ctx, Renewal{Name: q.Name, Secret: q.Secret, CAHash: token.CAHash})) // Version 1.2.0 sends no address.
	if hosts := must(f.Hosts(ctx)); hosts[0].Address != "h1.test" || hosts[1].Address != "127.0.0.1" {
		t.Errorf("the hosts are %v", hosts)
	}
	must(0, f.RevokeToken(ctx, token.ID))
	if _, err := f.send(token, q); err != nil {
		t.Errorf("repeated join from the earlier address: %v", err)
	}
}

func TestWorkersNameIsBusyUntilItsRegistrationEnds(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	token, old, restarted, moved := f.token(Worker), request("t1", Worker), request("t1", Worker), request("t1", Worker)
	old.Temporary, restarted.Temporary, moved.Address = true, true, "moved.test"
	must(f.send(token, old))
	expireSession := f.create(task.WorkerPath("t1-00000001"))
	must(f.send(token, restarted)) // A restarted container has a new secret, but the same address.

	_, err := f.send(token, moved)
	_, isRefusal := errors.AsType[Refusal](err)
	if _, isBusy := errors.AsType[NameBusy](err); !isBusy || !isRefusal || !strings.Contains(err.Error(), "t1 is running at t1.test") {
		t.Errorf("joining while the worker is registered: %#v", err)
	}
	expireSession()
	must(f.send(token, moved))
}

func TestNameOfARunningPermanentWorkerIsRefused(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	token, other := f.token(Worker), request("w1", Worker)
	other.Address, other.Temporary = "other.test", true
	must(f.send(token, request("w1", Worker)))
	f.create(task.WorkerPath("w1-00000001"))

	_, err := f.send(token, other)
	_, isRefusal := errors.AsType[Refusal](err)
	if _, isBusy := errors.AsType[NameBusy](err); isBusy || !isRefusal {
		t.Errorf("joining while the worker is registered: %#v", err)
	}
}
