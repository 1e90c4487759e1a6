package submit_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// openIn returns a client of the server at addr with a chroot.
func openIn(t *testing.T, addr, chroot string) *submit.Client {
	t.Helper()
	c, err := submit.Open(submit.Config{Coordinator: coordinator.Config{
		Servers: []string{addr}, Chroot: chroot,
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// rootSession returns a session without a chroot, and creates nothing.
func rootSession(t *testing.T, addr string) *coordinator.Session {
	t.Helper()
	s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// A task can be submitted before any master has run. The client creates /tasks and no other znode.
func TestSubmitBeforeFirstMasterCreatesOnlyTasksRoot(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := rootSession(t, addr)
	h, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	if want := task.ID("task-0000000000"); h.ID() != want {
		t.Errorf("first task is %s, want %s", h.ID(), want)
	}
	names, _, err := s.Children(t.Context(), "/")
	slices.Sort(names)
	if want := []string{"tasks", "zookeeper"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("the tree has %q (%v), want %q", names, err, want)
	}
}

// If identities are configured, the first submit creates the queue's znodes with ACLs that reject
// anonymous clients.
func TestSubmitBeforeFirstMasterSetsACLs(t *testing.T) {
	t.Parallel()
	addr := server(t)
	user := func() (string, string) { return "digest", "client:secret" }
	ids := task.Identities{task.RoleClient: {"digest:client:YFs7tTMPc1GzSLHTC521F8noNdU="}} // digest of the credentials above
	for _, role := range task.Roles() {
		if ids[role] == nil {
			ids[role] = []string{"digest:" + role.String() + ":4oCYjQT5vBn2iz1GwBYjY1pee3k="}
		}
	}
	c, err := submit.Open(submit.Config{Coordinator: coordinator.Config{
		Servers: []string{addr}, Role: task.RoleClient, Identities: ids, Auth: user,
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Submit(t.Context(), task.Spec{Shell: "true"}); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"}); !errors.Is(err, coordinator.ErrNoAuth) {
		t.Errorf("a stranger's submit: %v", err)
	}
}

func TestClientDoesNotCreateChroot(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := rootSession(t, addr)
	ctx := t.Context()
	c := openIn(t, addr, "/team/typo")
	calls := map[string]func() error{
		"connect": func() error { return c.Connect(ctx) },
		"submit":  func() error { _, err := c.Submit(ctx, task.Spec{Shell: "true"}); return err },
		"with a key": func() error {
			_, err := c.Submit(ctx, task.Spec{Shell: "true", Key: "k"})
			return err
		},
		"tasks":   func() error { _, err := c.Tasks(ctx, submit.Query{}); return err },
		"workers": func() error { _, err := c.Workers(ctx); return err },
		"wait":    func() error { _, err := c.Handle("task-0000000000").Wait(ctx); return err },
		"cancel":  func() error { return c.Handle("task-0000000000").Cancel(ctx) },
	}
	for name, call := range calls {
		if err := call(); !errors.Is(err, submit.ErrNoQueue) || !strings.Contains(err.Error(), "/team/typo") {
			t.Errorf("%s: %v, want %v that names the chroot", name, err, submit.ErrNoQueue)
		}
	}
	if _, existing, err := s.Exists(ctx, "/team"); existing || err != nil {
		t.Errorf("/team exists: %v (%v), want false", existing, err)
	}

	// Once the chroot exists, the same client can submit.
	for _, path := range []string{"/team", "/team/typo"} {
		if _, err := s.Create(ctx, path, nil, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Submit(ctx, task.Spec{Shell: "true"}); err != nil {
		t.Error(err)
	}
}

// The chroot is deleted after the client has connected.
func TestClientDoesNotRecreateDeletedChroot(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := rootSession(t, addr)
	if _, err := s.Create(t.Context(), "/team", nil, coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	c := openIn(t, addr, "/team")
	if err := c.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), "/team", coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Submit(t.Context(), task.Spec{Shell: "true"}); !errors.Is(err, submit.ErrNoQueue) {
		t.Errorf("submit: %v, want %v", err, submit.ErrNoQueue)
	}
}
