package enroll

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
)

// inVirtualTime runs a test on a registry with the server h1 and its background loops, but without its HTTPS service.
func inVirtualTime(t *testing.T, test func(f fixture)) {
	synctest.Test(t, func(t *testing.T) {
		zk := zktest.NewServer(t, zktest.InMemory)
		r := Open(coordinator.Config{Servers: []string{"memory:1"}, Dial: zk.Dial, SessionTimeout: time.Minute}, zerolog.Nop())
		t.Cleanup(func() { r.Close() })
		must(r.Bootstrap(t.Context(), Grant{Cluster: must(NewCluster("h1", "h1.test", time.Hour))}, "first"))
		go func() { must(0, r.PublishHosts(t.Context())) }()
		go func() { must(0, r.ExpireHosts(t.Context())) }()
		test(fixture{Registry: r, t: t, zk: zk})
	})
}

// joinWorker adds a worker with a token that is then revoked. It returns the worker's renewal.
func (f fixture) joinWorker(name string, isTemporary bool) Renewal {
	token, q := f.token(Worker), request(name, Worker)
	q.TokenID, q.TokenSecret, q.Temporary, q.KeepsOthers = token.ID, token.Secret, isTemporary, true
	must(f.join(f.t.Context(), q))
	must(0, f.RevokeToken(f.t.Context(), token.ID))
	return Renewal{Name: name, Secret: q.Secret, CAHash: token.CAHash, Temporary: isTemporary}
}

// create adds znodes, and returns a function that deletes the last of them.
func (f fixture) create(paths ...string) (remove func()) {
	s := must(f.sessions.Session(f.t.Context()))
	for _, path := range paths {
		must(s.Create(f.t.Context(), path, nil, coordinator.Persistent))
	}
	return func() { must(0, s.Delete(f.t.Context(), paths[len(paths)-1], coordinator.AnyVersion)) }
}

func (f fixture) expectHosts(when string, want ...string) {
	f.t.Helper()
	time.Sleep(publishInterval + time.Second)
	s := must(f.sessions.Session(f.t.Context()))
	var listed []string
	for _, h := range must(readAll[Host](f.t.Context(), s, hostsPath)) {
		listed = append(listed, h.Name)
	}
	if published := must(inventory.HostNames(f.t.Context(), s)); !slices.Equal(listed, want) || !slices.Equal(published, want) {
		f.t.Errorf("%s: the hosts are %v, and %v are published; want %v", when, listed, published, want)
	}
}

func TestTemporaryHostLeavesAndReturnsWithoutAToken(t *testing.T) {
	inVirtualTime(t, func(f fixture) {
		ctx, temporary, permanent := f.t.Context(), f.joinWorker("t1", true), f.joinWorker("w1", false)
		stopWorker := f.create(task.WorkerPath("t1-00000001"))
		must(f.leave(ctx, temporary))
		f.expectHosts("after a restart of the agent", "h1", "t1", "w1")

		stopWorker()
		permanent.Temporary = true
		must(f.leave(ctx, permanent))
		must(f.leave(ctx, Renewal{Name: "t1", Secret: permanent.Secret}))
		f.expectHosts("after requests from another host", "h1", "t1", "w1")

		for range 2 {
			must(f.leave(ctx, temporary))
			f.expectHosts("after a shutdown", "h1", "w1")
			renamed := temporary
			renamed.Name = "t2"
			if _, err := f.renew(ctx, renamed); !errors.Is(err, ErrUnknown) {
				f.t.Errorf("return under another name: %v", err)
			}
			if g := must(f.renew(ctx, temporary)); g.Access == "" {
				f.t.Error("the returning host has received no access file")
			}
			f.expectHosts("after the return", "h1", "t1", "w1")
		}

		must(0, f.Remove(ctx, "t1"))
		if _, err := f.renew(ctx, temporary); !errors.Is(err, ErrRemoved) {
			f.t.Errorf("return after a removal: %v", err)
		}
	})
}

func TestVanishedHostLeavesAfterItsTasks(t *testing.T) {
	inVirtualTime(t, func(f fixture) {
		ctx := f.t.Context()
		f.joinWorker("permanent", false)
		f.joinWorker("idle", true)
		busy, calling := f.joinWorker("busy", true), f.joinWorker("calling", true)
		f.joinWorker("registered", true)
		f.create(task.WorkerPath("registered-00000001"))
		reassign := f.create(task.AssignmentsPath("busy-00000002"), task.AssignmentsPath("busy-00000002")+"/task-0000000001")

		time.Sleep(vanishedAfter / 2)
		f.expectHosts("before the time limit", "busy", "calling", "h1", "idle", "permanent", "registered")
		must(f.renew(ctx, calling))
		time.Sleep(vanishedAfter/2 + expiryInterval)
		f.expectHosts("after the time limit", "busy", "calling", "h1", "permanent", "registered")
		reassign()
		time.Sleep(vanishedAfter / 2)
		f.expectHosts("after the reassignment", "h1", "permanent", "registered")
		must(f.renew(ctx, busy))
		f.expectHosts("after a return", "busy", "h1", "permanent", "registered")
	})
}

func TestDrainWithAReasonOutlastsADeparture(t *testing.T) {
	inVirtualTime(t, func(f fixture) {
		ctx, q := f.t.Context(), f.joinWorker("t1", true)
		s := must(f.sessions.Session(ctx))
		must(0, inventory.UpdateNode(ctx, s, "t1", func(n *inventory.Node) { n.Reason = "bad GPU" }))
		must(f.leave(ctx, q))
		f.expectHosts("after a shutdown", "h1")
		if node := must(inventory.GetNode(ctx, s, "t1")); node.Reason != "bad GPU" {
			f.t.Errorf("the node is %+v", node)
		}
	})
}

func TestHostChangesItsKindWithARenewal(t *testing.T) {
	inVirtualTime(t, func(f fixture) {
		wasTemporary, wasPermanent := f.joinWorker("t1", true), f.joinWorker("w1", false)
		wasTemporary.Temporary, wasPermanent.Temporary = false, true
		must(f.renew(f.t.Context(), wasTemporary))
		must(f.renew(f.t.Context(), wasPermanent))
		must(f.renew(f.t.Context(), Renewal{Name: "h1", Secret: "first", CAHash: wasPermanent.CAHash, Temporary: true}))
		time.Sleep(2 * vanishedAfter)
		f.expectHosts("after all hosts have vanished", "h1", "t1")
	})
}

func TestReusedNameAndItsRemoval(t *testing.T) {
	inVirtualTime(t, func(f fixture) {
		first, second := f.joinWorker("t1", true), f.joinWorker("t1", true)
		if _, err := f.renew(f.t.Context(), first); !errors.Is(err, ErrRemoved) {
			f.t.Errorf("renewal of the replaced host: %v", err)
		}
		must(f.renew(f.t.Context(), second))

		must(f.leave(f.t.Context(), second))
		must(0, f.Remove(f.t.Context(), "t1"))
		for _, q := range []Renewal{first, second} {
			if _, err := f.renew(f.t.Context(), q); !errors.Is(err, ErrRemoved) {
				f.t.Errorf("return after the removal of the name: %v", err)
			}
		}
	})
}

func TestRotationWaitsOnlyForRunningTemporaryHosts(t *testing.T) {
	inVirtualTime(t, func(f fixture) {
		ctx := f.t.Context()
		vanished, departed, running := f.joinWorker("vanished", true), f.joinWorker("departed", true), f.joinWorker("running", true)
		f.create(task.WorkerPath("running-00000001"))
		must(f.leave(ctx, departed))
		must(0, f.Rotate(ctx, false))
		if _, err := f.renew(ctx, departed); !errors.Is(err, ErrUnknown) {
			f.t.Errorf("a departed host has received a certificate from the new authority: %v", err)
		}

		running.CAHash = must(must(f.load(ctx)).CAHash())
		must(f.renew(ctx, Renewal{Name: "h1", Secret: "first", CAHash: running.CAHash}))
		if err := f.Rotate(ctx, true); err == nil || !strings.Contains(err.Error(), "authority: running;") {
			f.t.Errorf("finishing before the running host has renewed its certificate: %v", err)
		}
		must(f.renew(ctx, running))
		must(0, f.Rotate(ctx, true))
		if _, err := f.renew(ctx, vanished); !errors.Is(err, ErrRevoked) {
			f.t.Errorf("renewal with a revoked certificate: %v", err)
		}
	})
}

// departWith adds the temporary host t1 with a token, and lets it depart. It returns the host's renewal.
func (f fixture) departWith(token Token) Renewal {
	q := request("t1", Worker)
	q.TokenID, q.TokenSecret, q.Temporary = token.ID, token.Secret, true
	must(f.join(f.t.Context(), q))
	renewal := Renewal{Name: q.Name, Secret: q.Secret, CAHash: token.CAHash, Temporary: true}
	must(f.leave(f.t.Context(), renewal))
	return renewal
}

// startRotation starts a rotation and renews the server's certificate. It returns the hash of the new CA.
func (f fixture) startRotation() string {
	ctx := f.t.Context()
	must(0, f.Rotate(ctx, false))
	current := must(must(f.load(ctx)).CAHash())
	must(f.renew(ctx, Renewal{Name: "h1", Secret: "first", CAHash: current}))
	return current
}

func TestRotationKeepsDepartedHostsOut(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(f fixture, token Token, q Renewal)
		want   error
	}{
		{"revoked token", func(f fixture, token Token, _ Renewal) { must(0, f.RevokeToken(f.t.Context(), token.ID)) }, ErrRevoked},
		{"valid token that the host does not present", func(fixture, Token, Renewal) {}, ErrRevoked},
		{"removed host", func(f fixture, _ Token, q Renewal) { must(0, f.Remove(f.t.Context(), q.Name)) }, ErrRemoved},
		{"finished rotation", func(f fixture, _ Token, _ Renewal) { must(0, f.Rotate(f.t.Context(), true)) }, ErrRevoked},
		{"next rotation", func(f fixture, _ Token, _ Renewal) {
			must(0, f.Rotate(f.t.Context(), true))
			f.startRotation()
		}, ErrRevoked},
	} {
		inVirtualTime(t, func(f fixture) {
			token := must(f.CreateToken(f.t.Context(), Worker, time.Minute))
			q := f.departWith(token)
			q.CAHash = f.startRotation() // The host's own claim must not count.
			tt.change(f, token, q)
			if _, err := f.renew(f.t.Context(), q); !errors.Is(err, tt.want) {
				f.t.Errorf("%s: got %v, want %v", tt.name, err, tt.want)
			}
			f.expectHosts(tt.name, "h1")
		})
	}
}

func TestRotationWaitsForTheWorkerOfARefusedHost(t *testing.T) {
	for name, remedy := range map[string]func(fixture, Renewal){
		"removal": func(f fixture, q Renewal) { must(0, f.Remove(f.t.Context(), q.Name)) },
		"new token": func(f fixture, q Renewal) {
			token, again := f.token(Worker), request(q.Name, Worker)
			again.Secret, again.TokenID, again.TokenSecret, again.Temporary = q.Secret, token.ID, token.Secret, true
			must(f.join(f.t.Context(), again))
		},
	} {
		inVirtualTime(t, func(f fixture) {
			ctx, resumed, absent := f.t.Context(), f.joinWorker("resumed", true), f.joinWorker("absent", true)
			must(f.leave(ctx, resumed))
			must(f.leave(ctx, absent))
			f.startRotation()
			f.create(task.WorkerPath("resumed-00000001"), task.WorkerPath("stranger-00000002"))
			if err := f.Rotate(ctx, true); err == nil || !strings.Contains(err.Error(), "authority: resumed; repeat") {
				f.t.Errorf("finishing while the worker runs: %v", err)
			}
			remedy(f, resumed)
			if err := f.Rotate(ctx, true); err != nil {
				f.t.Errorf("finishing after the %s: %v", name, err)
			}
		})
	}
}

func TestHostCanTellARotationFromARestore(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	q := f.joinWorker("t1", true)
	file := must(access.Parse("grant", []byte(must(f.renew(ctx, q)).Access)))
	must(f.leave(ctx, q))
	f.startRotation()
	if _, err := Renew(ctx, file, f.servers, q); !errors.Is(err, ErrRevoked) || !errors.Is(err, ErrUnknown) {
		t.Errorf("renewal of a departed host: %v", err)
	}
	q.Secret = "without a record"
	if _, err := Renew(ctx, file, f.servers, q); errors.Is(err, ErrRevoked) || !errors.Is(err, ErrUnknown) {
		t.Errorf("renewal of an unknown host: %v", err)
	}
}
