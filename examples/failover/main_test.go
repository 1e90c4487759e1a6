package main

import (
	"bytes"
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

var (
	rounds = flag.Int("failover.rounds", 10, "inject `N` faults")
	seed   = flag.Uint64("failover.seed", 0, "`SEED` for choosing the faults; 0 picks a random seed")
)

// TestMain lets the demo run the test binary as a service, a controller or a hook.
func TestMain(m *testing.M) {
	testenv.Reset()
	if os.Getenv("FAILOVER") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// sessionTimeout is short, but long enough not to expire on a busy machine.
const sessionTimeout = 1500 * time.Millisecond

func TestLongNeverTwoAreActive(t *testing.T) {
	if testing.Short() {
		t.Skip("not tested: takes 30 s; -short was asked for")
	}
	neverTwo(t, "", *rounds)
}

func TestInteropNeverTwoAreActive(t *testing.T) {
	reference.Need(t)
	neverTwo(t, reference.Start(t).Addr()+"/chroot", *rounds/3)
}

func neverTwo(t *testing.T, servers string, rounds int) {
	s := *seed
	if s == 0 {
		s = rand.Uint64()
	}
	t.Logf("seed %d", s)
	h := toyHooks // delay some activations until after their controller has died
	h.activate = "[ $((MW_FENCE % 3)) = 0 ] && sleep 1.5; " + h.activate
	var out lockedBuffer
	err := demo(t.Context(), &out, servers, sessionTimeout, h, rounds, s)
	t.Logf("\n%s", out.String())
	if err != nil {
		t.Error(err)
	}
}

// Without fencing, two nodes become active when a controller is killed and its service keeps
// running. The demo must detect that.
func TestLongTwoAreActiveWithoutFencing(t *testing.T) {
	h := toyHooks
	h.fence = "true"
	var out lockedBuffer
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := demo(ctx, &out, "", sessionTimeout, h, 100, 1); err == nil || !strings.Contains(err.Error(), "TWO ACTIVE") {
		t.Errorf("without fencing: %v\n%s", err, out.String())
	}
}

// A paused controller or hook delivers its command late. A running service must reject the command,
// and so must a service that has restarted and lost its state.
func TestStaleCommandsAreRejected(t *testing.T) {
	dir := t.TempDir()
	a, b := &resource{dir: dir}, &resource{dir: dir}
	steps := []struct {
		name  string
		r     *resource
		order string
		want  string // a substring of the error, or "" for success
	}{
		{"first", a, "active 5", ""},
		{"check while active", a, "check 5", ""},
		{"fenced by the next", a, "standby 9", ""},
		{"left already", a, "standby 9", ""},
		{"no promise yet", a, "active 5", ""},
		{"two", b, "active 9", "TWO ACTIVE"},
		{"fenced again", a, "standby 9", ""},
		{"next", b, "active 9", ""},
		{"late", a, "active 5", "refused: 5 is below 9"},
		{"late, after a restart", &resource{dir: dir}, "active 5", "refused: 5 is below 9"},
		{"late standby", b, "standby 5", "used with 9"},
		{"check with a stale token", b, "check 5", "not active with 5"},
		{"lives", b, "check 0", ""},
		{"newer token", b, "active 10", ""},
		{"nonsense", b, "dance 10", "unknown command"},
		{"nothing", b, "", "EOF"},
	}
	for _, tt := range steps {
		if err := execute(tt.r, "x", tt.order); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %q = %v, want %q", tt.name, tt.order, err, tt.want)
		}
	}
	if !a.used() || b.leave(10) != nil || a.used() {
		t.Error("used does not reflect whether the resource is held")
	}
}

// A lockedBuffer is a buffer that is safe for concurrent writes.
type lockedBuffer struct {
	mu sync.Mutex // protects the field below
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}
