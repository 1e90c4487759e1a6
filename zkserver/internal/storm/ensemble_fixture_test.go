package storm

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A member is one server of an ensemble.
type member struct {
	process
	number      int
	dir         string   // data directory
	client      string   // listen address for clients
	peers       []string // listen addresses for other members; their count depends on the implementation
	clientProxy *proxy   // proxy through which clients connect
	disk        *disk    // nil if the member has no dedicated file system
}

// An ensemble is a group of members and the simulated network between them. In that network, node 0
// stands for all clients, and every other node is the member with that number.
type ensemble struct {
	t       testing.TB
	product product
	members []*member
	wires   map[[2]int]*wire    // fault state, keyed by the {from, to} node numbers
	proxies map[[2]int][]*proxy // keyed by {from, to}; one proxy per address in member.peers
}

// newEnsemble sets up n members and their proxies, but does not start the members.
func newEnsemble(t testing.TB, p product, n int) *ensemble {
	t.Helper()
	e := &ensemble{t: t, product: p, wires: map[[2]int]*wire{}, proxies: map[[2]int][]*proxy{}}
	home := t.TempDir()
	for from := range n + 1 {
		for to := range n + 1 {
			e.wires[[2]int{from, to}] = newWire()
		}
	}
	for number := 1; number <= n; number++ {
		m := &member{number: number, dir: filepath.Join(home, fmt.Sprint(number)), client: freeAddr(t)}
		if err := os.Mkdir(m.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for range p.ports() {
			m.peers = append(m.peers, freeAddr(t))
		}
		m.process = process{t: t, name: fmt.Sprintf("member %d", number), log: filepath.Join(home, fmt.Sprintf("%d.log", number))}
		m.clientProxy = newProxy(t, m.client, e.wires[[2]int{0, number}], e.wires[[2]int{number, 0}])
		e.members = append(e.members, m)
	}
	for _, from := range e.members {
		for _, to := range e.members {
			if from == to {
				continue
			}
			route := [2]int{from.number, to.number}
			for _, addr := range to.peers {
				e.proxies[route] = append(e.proxies[route], newProxy(t, addr, e.wires[route], e.wires[[2]int{route[1], route[0]}]))
			}
		}
	}
	e.mountDisks(t)
	for _, m := range e.members {
		m.command = p.prepare(t, e, m)
		t.Cleanup(m.kill)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("%s, mode %q, the end of its log:\n%s", m.name, m.mode(), m.tail(15))
			}
		})
	}
	return e
}

// peerAddrs returns the addresses through which m reaches another member. They are proxy addresses,
// unless both members are the same.
func (e *ensemble) peerAddrs(m, other *member) []string {
	if m == other {
		return m.peers
	}
	var all []string
	for _, l := range e.proxies[[2]int{m.number, other.number}] {
		all = append(all, l.addr())
	}
	return all
}

func (e *ensemble) start() {
	for _, m := range e.members {
		m.start()
	}
}

// clientAddrs returns the addresses of the client proxies.
func (e *ensemble) clientAddrs() []string {
	var all []string
	for _, m := range e.members {
		all = append(all, m.clientProxy.addr())
	}
	return all
}

// healNetwork removes all network faults.
func (e *ensemble) healNetwork() {
	for _, w := range e.wires {
		w.set(false, 0)
	}
}

// leader returns a running member that reports itself as the leader, or nil.
func (e *ensemble) leader() *member {
	for _, m := range e.members {
		if m.running() && !m.stopped && m.mode() == "leader" {
			return m
		}
	}
	return nil
}

// mode returns "leader" or "follower". It returns "" if the member has no quorum or is not running.
func (m *member) mode() string {
	for line := range strings.Lines(m.fourLetterWord("srvr")) {
		if mode, ok := strings.CutPrefix(line, "Mode: "); ok {
			return strings.TrimSpace(mode)
		}
	}
	return ""
}

// fourLetterWord sends a four-letter word directly to the member, bypassing the proxies.
func (m *member) fourLetterWord(word string) string {
	nc, err := net.DialTimeout("tcp", m.client, time.Second)
	if err != nil {
		return ""
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(time.Second))
	io.WriteString(nc, word)
	b, _ := io.ReadAll(nc)
	return string(b)
}

// await waits until cond returns true, and fails the test if the time limit passes first.
func await(t testing.TB, limit time.Duration, what string, cond func() bool) {
	t.Helper()
	if !within(limit, cond) {
		t.Fatalf("timed out after %v waiting for: %s", limit, what)
	}
}

// within polls cond and reports whether it returns true before the time limit.
func within(limit time.Duration, cond func() bool) bool {
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for deadline := time.Now().Add(limit); !cond(); <-again.C {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// freeAddr returns an unused loopback address. Its port is below the ephemeral range, so it stays
// free while a member is down.
func freeAddr(t testing.TB) string {
	t.Helper()
	for range 1000 {
		addr := fmt.Sprintf("127.0.0.1:%d", 12000+rand.IntN(18000))
		l, err := net.Listen("tcp", addr)
		if err == nil {
			l.Close()
			return addr
		}
	}
	t.Fatal("no free port")
	return ""
}
