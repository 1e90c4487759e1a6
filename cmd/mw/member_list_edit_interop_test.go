package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
)

// editedMembers is an ensemble on one machine whose membership is changed by editing each server's
// zoo.cfg.
type editedMembers struct {
	t       *testing.T
	apache  bool
	members []*editedMember
	// longest is the longest downtime so far, from stopping servers until they served again.
	longest time.Duration
}

type editedMember struct {
	line, dir, file, addr string // line is the member's server.N line
	serves                func() bool
	stop, kill            func()
	log                   func() string // the server's log; empty for Apache ZooKeeper
}

func newEditedMembers(t *testing.T, apache bool) *editedMembers {
	e := &editedMembers{t: t, apache: apache}
	for n := 1; n <= 5; n++ {
		dir := t.TempDir()
		e.members = append(e.members, &editedMember{
			line: fmt.Sprintf("server.%d=127.0.0.1:%s:%s\n", n, portOf(reference.FreeAddr(t)), portOf(reference.FreeAddr(t))),
			dir:  dir, file: filepath.Join(dir, "zoo.cfg"), addr: reference.FreeAddr(t),
		})
		e.put(filepath.Join(dir, "myid"), fmt.Sprintln(n))
	}
	return e
}

func (e *editedMembers) put(file, text string) {
	e.t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		e.t.Fatal(err)
	}
}

// edit rewrites zoo.cfg files. The list parameter selects the members to list, and the files
// parameter selects the members whose zoo.cfg is rewritten. The mistakes parameter holds pairs of
// old and new text to replace in the member list.
func (e *editedMembers) edit(list, files []int, mistakes ...string) {
	e.t.Helper()
	lines := ""
	for _, n := range list {
		lines += e.members[n-1].line
	}
	for _, n := range files {
		m := e.members[n-1]
		e.put(m.file, fmt.Sprintf("tickTime=500\ninitLimit=20\nsyncLimit=10\ndataDir=%s\nclientPort=%s\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n"+
			"4lw.commands.whitelist=*\nreconfigEnabled=%v\nDigestAuthenticationProvider.superDigest=%s\n%s",
			m.dir, portOf(m.addr), !e.apache, reference.SuperDigest, strings.NewReplacer(mistakes...).Replace(lines)))
	}
}

func (e *editedMembers) start(numbers ...int) {
	e.t.Helper()
	for _, n := range numbers {
		m := e.members[n-1]
		if e.apache {
			s := reference.LaunchFile(e.t, m.file, m.addr)
			m.serves, m.stop, m.kill, m.log = s.Serves, s.Kill, s.Kill, s.Log
		} else {
			s := startZooCfg(e.t, m.file, m.addr)
			m.serves, m.stop, m.kill, m.log = func() bool { return s.serves(e.t) }, s.stop, s.kill, s.log.String
		}
	}
}

func (e *editedMembers) stop(numbers ...int) {
	for _, n := range numbers {
		e.members[n-1].stop()
	}
}

func (e *editedMembers) await(numbers ...int) {
	e.t.Helper()
	for _, n := range numbers {
		if m := e.members[n-1]; !m.serves() {
			e.t.Fatalf("member %d exited:\n%s", n, m.log())
		}
	}
}

// restart performs a rolling restart of the given members.
func (e *editedMembers) restart(numbers ...int) {
	e.t.Helper()
	for _, n := range numbers {
		e.interrupt(func() { e.stop(n); e.start(n); e.await(n) })
	}
}

// interrupt calls the given function, which stops and restarts servers, and records how long the
// call took.
func (e *editedMembers) interrupt(do func()) {
	begin := time.Now()
	do()
	e.longest = max(e.longest, time.Since(begin))
}

// awaitVoters waits until the leader reports the wanted number of voters and is in sync with all
// that are running. The down parameter is the number of voters that are stopped.
func (e *editedMembers) awaitVoters(want, down int64) {
	e.t.Helper()
	var voters, synced int64
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-time.After(20 * time.Millisecond) {
		for _, m := range e.members {
			if st, err := servercmd.QueryStatus(e.t.Context(), new(net.Dialer).DialContext, m.addr); err == nil && st.Mode == "leader" && st.Voters != nil && st.Synced != nil {
				voters, synced = *st.Voters, *st.Synced
				// Apache ZooKeeper's count of synced followers includes those that are not in the
				// member list.
				if others := want - 1 - down; voters == want && (synced == others || e.apache && synced > others) {
					return
				}
			}
		}
	}
	e.t.Fatalf("a leader with %d of %d voters for a minute, want %d of %d", synced+1, voters, want-down, want)
}

// A steadyWriter creates znodes in a loop and records the longest gap between successful writes.
type steadyWriter struct {
	t       *testing.T
	servers []string
	client  *client.Client
	written []string
	gap     time.Duration
	cancel  context.CancelFunc
	ended   chan struct{}
}

// mustServe waits until the ensemble accepts a write.
func (e *editedMembers) mustServe() {
	e.t.Helper()
	e.firstWrite().client.Close()
}

func (e *editedMembers) firstWrite() *steadyWriter {
	e.t.Helper()
	w := &steadyWriter{t: e.t, ended: make(chan struct{})}
	for _, m := range e.members {
		w.servers = append(w.servers, m.addr)
	}
	ctx, cancel := context.WithTimeout(e.t.Context(), time.Minute)
	defer cancel()
	if !w.write(ctx, "/log") {
		e.t.Fatal("no service for a minute")
	}
	return w
}

func (e *editedMembers) writer() *steadyWriter {
	e.t.Helper()
	w := e.firstWrite()
	ctx, end := context.WithCancel(e.t.Context())
	w.cancel = end
	go func() {
		defer close(w.ended)
		last := time.Now()
		for i := 0; w.write(ctx, fmt.Sprintf("/log/%06d", i)); i++ {
			w.written = append(w.written, fmt.Sprintf("%06d", i))
			w.gap = max(w.gap, time.Since(last))
			last = time.Now()
		}
	}()
	return w
}

// write retries until the znode exists or ctx is done.
func (w *steadyWriter) write(ctx context.Context, path string) bool {
	for ctx.Err() == nil {
		once, cancel := context.WithTimeout(ctx, time.Second)
		var err error
		if w.client == nil {
			w.client, err = client.Dial(once, client.Config{Servers: w.servers, SessionTimeout: 20 * time.Second})
		}
		if err == nil {
			_, err = w.client.Create(once, path, nil, 0, client.OpenACL)
		}
		cancel()
		if err == nil || client.CodeOf(err) == wire.NodeExists {
			return true
		}
		if w.client != nil {
			w.client.Close()
			w.client = nil
		}
	}
	return false
}

// end stops the writer. It checks that no acknowledged write was lost, and that no gap between
// writes was much longer than the longest restart.
func (w *steadyWriter) end(longest time.Duration) {
	w.t.Helper()
	w.cancel()
	<-w.ended
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, client.Config{Servers: w.servers})
	if err != nil {
		w.t.Fatal(err)
	}
	defer c.Close()
	is, _, err := c.Children(ctx, "/log", false)
	if err != nil {
		w.t.Fatal(err)
	}
	slices.Sort(is)
	for _, name := range w.written {
		if _, ok := slices.BinarySearch(is, name); !ok {
			w.t.Errorf("%s of %d was acknowledged and is lost", name, len(w.written))
			break
		}
	}
	w.t.Logf("%d writes, at most %v without one; a restart took up to %v", len(w.written), w.gap, longest)
	if w.gap > longest+2*time.Second { // a client may try a stopped server first
		w.t.Errorf("%v without service; a restart took %v at most", w.gap, longest)
	}
}

// Apache ZooKeeper can grow from three members to five and shrink back by editing every zoo.cfg and
// doing a rolling restart. This test documents that reference behavior.
func TestInteropMembersFollowEditedLists(t *testing.T) {
	t.Parallel()
	reference.Need(t)
	three, five := []int{1, 2, 3}, []int{1, 2, 3, 4, 5}
	e := newEditedMembers(t, true)
	e.edit(three, three)
	e.start(three...)
	e.await(three...)

	e.edit(five, five)
	e.start(4, 5)
	e.restart(three...)
	e.awaitVoters(5, 0)

	e.edit(three, three)
	e.restart(three...)
	e.awaitVoters(3, 0)
	e.stop(4, 5, 2)
	e.mustServe() // two of three members are running
}

// mw's servers adopt edited member lists without losing a client's writes, even when the ensemble
// shrinks to one member and grows again.
func TestInteropNoWriteIsLostWhileListsAreEdited(t *testing.T) {
	t.Parallel()
	reference.Interop(t)
	one, three, five := []int{1}, []int{1, 2, 3}, []int{1, 2, 3, 4, 5}
	e := newEditedMembers(t, false)
	e.edit(three, three)
	e.start(three...)
	e.await(three...)
	w := e.writer()

	e.edit(five, five)
	e.start(4, 5)
	e.restart(three...)
	e.await(4, 5)
	e.awaitVoters(5, 0)
	e.edit(three, three)
	e.restart(three...)
	e.awaitVoters(3, 0)
	e.stop(4, 5, 3)
	e.mustServe() // two of three members are running

	e.edit(one, one)
	data := filepath.Join(e.members[0].dir, servercmd.DataFolder)
	e.interrupt(func() {
		e.stop(2, 1)
		e.start(1)
		if m := e.members[0]; m.serves() || !strings.Contains(m.log(), "mw server standalone --data "+data) {
			t.Fatalf("a member that lost its peers logged:\n%s", m.log())
		}
		if out, err := exec.Command("mw", "server", "standalone", "--data", data).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		e.start(1)
		e.await(1)
	})

	e.edit(three, three)
	e.interrupt(func() {
		e.stop(1)
		for _, n := range []int{2, 3} {
			if err := os.RemoveAll(filepath.Join(e.members[n-1].dir, servercmd.DataFolder)); err != nil {
				t.Fatal(err)
			}
		}
		e.start(three...)
		e.await(three...)
	})
	e.awaitVoters(3, 0)
	e.stop(1)
	e.await(2, 3)
	w.end(e.longest)
}

// A member that is down does not block a change. Conflicting, outdated or mistyped lists change
// nothing, and the logs explain why.
func TestInteropListsThatDifferChangeNothing(t *testing.T) {
	t.Parallel()
	reference.Interop(t)
	three, four := []int{1, 2, 3}, []int{1, 2, 3, 4}
	begin := func(t *testing.T) *editedMembers {
		t.Parallel()
		e := newEditedMembers(t, false)
		e.edit(three, three)
		e.start(three...)
		e.await(three...)
		return e
	}
	// awaitLog waits until one of the given members has logged the wanted text.
	awaitLog := func(t *testing.T, e *editedMembers, want string, numbers ...int) {
		t.Helper()
		text := ""
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-time.After(20 * time.Millisecond) {
			text = ""
			for _, n := range numbers {
				text += e.members[n-1].log()
			}
			if strings.Contains(text, want) {
				return
			}
		}
		t.Errorf("members %v did not log %q:\n%s", numbers, want, text)
	}
	t.Run("one member is down", func(t *testing.T) {
		e := begin(t)
		e.stop(3)
		e.edit(four, four)
		e.start(4)
		e.restart(1, 2)
		e.awaitVoters(4, 1)
		e.start(3)
		e.await(3, 4)
	})
	t.Run("two new lists", func(t *testing.T) {
		e := begin(t)
		e.edit(four, []int{1})
		e.edit([]int{1, 2, 3, 5}, []int{2})
		e.restart(1, 2)
		awaitLog(t, e, "members were started with different edited lists", 1, 2, 3)
		e.awaitVoters(3, 0)
	})
	t.Run("a reconfig that the files do not know of", func(t *testing.T) {
		e := begin(t)
		e.edit(four, []int{4})
		e.start(4)
		for status := 75; status == 75; { // Exit code 75 means that the outcome is unknown, so repeat the command.
			add := exec.Command("mw", "server", "members", "add", "--servers", e.members[0].addr, "--auth", "super:secret",
				strings.TrimPrefix(strings.TrimSpace(e.members[3].line), "server.")+";"+e.members[3].addr)
			out, err := add.CombinedOutput()
			if status = add.ProcessState.ExitCode(); status != 0 && status != 75 {
				t.Fatalf("%v: %s", err, out)
			}
		}
		e.awaitVoters(4, 0)
		e.restart(three...)
		for _, n := range three {
			awaitLog(t, e, "and is ignored: it may be outdated", n)
		}
		e.awaitVoters(4, 0)
	})
	t.Run("a mistake in one file", func(t *testing.T) {
		e := begin(t)
		e.edit(four, []int{1}, "server.4", "server.14")
		e.edit(four, []int{2}, "server.4=", "server.4")
		e.restart(1)
		e.stop(2)
		e.start(2)
		if m := e.members[1]; m.serves() || !strings.Contains(m.log(), "server.4") {
			t.Errorf("a server started with an invalid line:\n%s", m.log())
		}
		awaitLog(t, e, "has 14, not members of the ensemble", 1)
		e.awaitVoters(3, 1)
	})
}
