package difftest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver"
	zkclient "github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// reconfigCases lists invalid requests, followed by a sequence of membership changes. No case
// removes the leader, because Apache ZooKeeper would disconnect its clients.
var reconfigCases = []reconfigCase{
	{name: "leaving ID is not a number", leaving: "x", from: -1},
	{name: "joining line is malformed", joining: "4", from: -1},
	{name: "joining without a client port", joining: "server.4=127.0.0.1:1:2", from: -1},
	{name: "joining with duplicate ports", joining: "server.4=127.0.0.1:7:7;7", from: -1},
	{name: "leaving is too large a number", leaving: "99999999999999999999", from: -1},
	{name: "an unknown role", joining: "server.4=127.0.0.1:1:2:king;3", from: -1},
	{name: "a wrong version", leaving: "3", from: 77},
	{name: "one voter left", leaving: "2,3", from: -1},
	{name: "all members leave", leaving: "1,2,3", from: -1},
	{name: "an empty list", full: "\n", from: -1},
	{name: "a number twice", full: "{1},{2},{3},{1}", from: -1},
	{name: "the list as it is", full: "{1},{2},{3}", from: -1},
	{name: "leaving is unknown", leaving: "9, -1", from: -1},
	{name: "one leaves and joins", joining: "{3}", leaving: "<3>", from: -1},
	{name: "a voter becomes an observer", joining: "{3 observer}", from: -1},
	{name: "the last follower becomes an observer", joining: "{2 observer}", from: -1},
	{name: "the observer moves", joining: "{3 elsewhere}", from: -1},
	{name: "the observer becomes a voter at its old address", joining: "{3}", from: -1},
	{name: "a voter leaves", leaving: "<3>", from: -1},
	{name: "removing a removed member", leaving: "<3>", from: -1},
	{name: "the removed member rejoins", joining: "{3}", from: -1},
	{name: "an unreachable member joins", joining: "server.4=127.0.0.1:31:32;33", from: -1},
	{name: "the unreachable member changes its address", joining: "server.4=127.0.0.1:34:35:participant;127.0.0.1:36", from: -1},
	{name: "a voter leaves meanwhile", leaving: "<2>", from: -1},
	{name: "the voter rejoins and the unreachable member becomes an observer", joining: "{2},server.4=127.0.0.1:34:35:observer;33", from: -1},
	{name: "the unreachable member leaves", leaving: "4", from: -1},
	{name: "a full list omits a member", full: "{2},{1}", from: -1},
	{name: "a full list adds it as an observer", full: "{1},{3 observer},{2}", from: -1},
	{name: "a full list restores the original members", full: "{1},{2},{3}", from: -1},
}

// noQuorum requests a membership in which most voters are unreachable.
var noQuorum = reconfigCase{joining: "server.4=127.0.0.1:31:32;33,server.5=127.0.0.1:34:35;36", leaving: "<2>", from: -1}

// TestInteropReconfigMatchesApache compares the results of valid and invalid reconfig requests on
// three members. The random streams from [Generate] cover the default, in which reconfig is
// disabled.
func TestInteropReconfigMatchesApache(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	ours := zktest.NewEnsemble(t, 3, func(c *zkserver.Config) {
		c.ReconfigEnabled, c.SuperDigest = true, reference.SuperDigest
	})
	theirs := reference.StartEnsemble(t, 3, reference.Version39, "reconfigEnabled=true")
	var their, our [2]*reconfigClient
	for i := range their {
		their[i], our[i] = apacheReconfigClient(t, theirs), mwReconfigClient(t, ours)
	}
	check := func(r reconfigCase) {
		t.Helper()
		if a, b := reconfigWithRetry(their[0], r), our[0].reconfig(r); a != b {
			t.Errorf("%s: got %q, Apache ZooKeeper gave %q", r.name, b, a)
		} else {
			t.Logf("%s: %q", r.name, a)
		}
	}
	check(reconfigCase{name: "without authentication", leaving: "<3>", from: -1})
	for _, c := range slices.Concat(their[:], our[:]) {
		if err := c.AddAuth(t.Context(), "digest", []byte("super:secret")); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range reconfigCases {
		check(r)
	}

	// Of two concurrent reconfigs, one must be rejected while the other is in progress. To keep a
	// reconfig in progress long enough, the request to mw adds unreachable members, and Apache's
	// followers are paused.
	answer := their[0].reconfig(noQuorum)
	leader := theirs.Leader(t)
	var wg sync.WaitGroup
	for _, s := range theirs.Servers {
		if s != leader {
			resume := s.Pause()
			wg.Go(func() { awaitOutstanding(leader, 2); resume() })
		}
	}
	wg.Go(func() { reconfigConcurrently(t, their, reconfigCase{leaving: "<3>", from: -1}, "{1} {2}") })
	reconfigConcurrently(t, our, noQuorum, answer)
	wg.Wait()
}

// reconfigWithRetry sends a request to Apache ZooKeeper, and retries for a while if the server
// reports no quorum or disconnects. In Apache ZooKeeper, a member whose role has changed
// reconnects, and does not count toward the quorum until it is back. On a busy machine, the missing
// member can make the leader step down and close its connections.
func reconfigWithRetry(c *reconfigClient, r reconfigCase) string {
	again := []string{wire.NewConfigNoQuorum.String(), wire.ConnectionLoss.String()}
	for end := time.Now().Add(10 * time.Second); ; <-time.After(100 * time.Millisecond) {
		if answer := c.reconfig(r); !slices.Contains(again, answer) || time.Now().After(end) {
			return answer
		}
	}
}

func apacheReconfigClient(t *testing.T, e *reference.Ensemble) *reconfigClient {
	leader := e.Leader(t)
	return newReconfigClient(t, leader.Addr(), slices.Index(e.Servers, leader)+1, func(line string, number int) string {
		return line + ";" + e.Servers[number-1].Addr() // Apache's member lines omit the client port
	})
}

func mwReconfigClient(t *testing.T, e *zktest.Ensemble) *reconfigClient {
	leader := e.Leader()
	return newReconfigClient(t, leader.Addr(), slices.Index(e.Servers(), leader)+1, func(line string, number int) string {
		return line + ";" + e.Addrs()[number-1]
	})
}

// reconfigConcurrently sends r over both connections. One request must fail with
// ReconfigInProgress, and the other must return the result in the want parameter.
func reconfigConcurrently(t *testing.T, changers [2]*reconfigClient, r reconfigCase, want string) {
	var answers [2]string
	var wg sync.WaitGroup
	for i, c := range changers {
		wg.Go(func() { answers[i] = c.reconfig(r) })
	}
	wg.Wait()
	busy := wire.ReconfigInProgress.String()
	if answers[0] == busy {
		slices.Reverse(answers[:])
	}
	if answers != [2]string{want, busy} {
		t.Errorf("concurrent reconfigs = %q, want %q and %q", answers, want, busy)
	}
}

// awaitOutstanding waits up to two seconds until the server has n outstanding requests.
func awaitOutstanding(s *reference.Server, n int) {
	for end := time.Now().Add(2 * time.Second); s.Waiting() < n && time.Now().Before(end); {
		<-time.After(10 * time.Millisecond)
	}
}

// With standaloneEnabled=false, an observer can join a single member, and one of two members can
// leave.
func TestInteropOneVoterIsEnoughWithoutStandalone(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	const observer = "server.3=127.0.0.1:31:32:observer;127.0.0.1:33"
	for _, test := range []struct {
		name    string
		members int
		request wire.ReconfigRequest
	}{
		{"an observer joins one", 1, wire.ReconfigRequest{JoiningServers: []byte(observer), CurConfigID: -1}},
		{"one of two leaves", 2, wire.ReconfigRequest{CurConfigID: -1}},
		{"both leave", 2, wire.ReconfigRequest{LeavingServers: []byte("1,2"), CurConfigID: -1}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			theirs := reference.StartEnsemble(t, test.members, reference.Version39, "reconfigEnabled=true", "standaloneEnabled=false")
			ours := zktest.NewEnsemble(t, test.members, func(c *zkserver.Config) {
				c.ReconfigEnabled, c.SuperDigest, c.OneVoter = true, reference.SuperDigest, true
			})
			their, our := 1, 1
			for i, s := range theirs.Servers {
				if s == theirs.Leader(t) {
					their = i + 1
				}
			}
			for i, s := range ours.Servers() {
				if s == ours.Leader() {
					our = i + 1
				}
			}
			want := reconfigOnce(t, theirs.Servers[their-1].Addr(), their, test.request)
			got := ""
			// Retry until all members have announced that they support this kind of change.
			for end := time.Now().Add(20 * time.Second); got != want && time.Now().Before(end); <-time.After(100 * time.Millisecond) {
				got = reconfigOnce(t, ours.Servers()[our-1].Addr(), our, test.request)
			}
			if got != want {
				t.Errorf("got %q, Apache ZooKeeper gave %q", got, want)
			}
			t.Logf("%q", got)
		})
	}
}

// reconfigOnce sends q to the leader. The leader parameter is its member number. If q is empty, the
// request removes the other member of a two-member ensemble.
func reconfigOnce(t *testing.T, addr string, leader int, q wire.ReconfigRequest) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := zkclient.Dial(ctx, zkclient.Config{Servers: []string{addr}, SessionTimeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.AddAuth(ctx, "digest", []byte("super:secret")); err != nil {
		t.Fatal(err)
	}
	if q.JoiningServers == nil && q.LeavingServers == nil {
		q.LeavingServers = fmt.Append(nil, 3-leader)
	}
	data, _, err := client.Reconfig(ctx, q)
	if err != nil {
		return zkclient.CodeOf(err).String()
	}
	return fmt.Sprintf("%d members, %d without a vote", strings.Count(string(data), "server."), strings.Count(string(data), ":observer"))
}

// A reconfigClient sends reconfig requests to a three-member ensemble. It refers to the leader as
// member 1, and to the followers as 2 and 3.
type reconfigClient struct {
	*zkclient.Client
	t     *testing.T
	names []placeholder
}

// A placeholder maps an ensemble-specific string to a name that is the same for every ensemble.
type placeholder struct{ own, name string }

// newReconfigClient connects to the leader. The leader parameter is its member number. The spec
// callback converts a line from /zookeeper/config to the three-port form that reconfig requires.
func newReconfigClient(t *testing.T, addr string, leader int, spec func(line string, number int) string) *reconfigClient {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := zkclient.Dial(ctx, zkclient.Config{Servers: []string{addr}, SessionTimeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	data, _, err := client.Get(ctx, "/zookeeper/config", false)
	if err != nil {
		t.Fatal(err)
	}
	c := &reconfigClient{Client: client, t: t}
	_, elsewhere, _ := net.SplitHostPort(reference.FreeAddr(t))
	next := 2
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		var number int
		if _, err := fmt.Sscanf(line, "server.%d=", &number); err != nil {
			continue
		}
		name := 1
		if number != leader {
			name, next = next, next+1
		}
		full := spec(line, number)
		c.names = append(c.names,
			placeholder{fmt.Sprintf("%d", number), fmt.Sprintf("<%d>", name)},
			placeholder{full, fmt.Sprintf("{%d}", name)}, placeholder{line, fmt.Sprintf("{%d}", name)},
			placeholder{strings.Replace(full, ":participant", ":observer", 1), fmt.Sprintf("{%d observer}", name)},
			placeholder{full[:strings.LastIndexByte(full, ':')+1] + elsewhere, fmt.Sprintf("{%d elsewhere}", name)})
	}
	if next != 4 {
		t.Fatalf("not three members with the leader %d: %q", leader, data)
	}
	return c
}

// A reconfigCase is one reconfig request. In requests and results, {N} stands for the configuration
// line of member N, and <N> stands for its real member number.
type reconfigCase struct {
	name                   string
	joining, leaving, full string
	from                   int64
}

// reconfig sends the request and returns either the error code or the new member list.
func (c *reconfigClient) reconfig(r reconfigCase) string {
	fill := func(text string) []byte {
		for _, n := range c.names {
			text = strings.ReplaceAll(text, n.name, n.own)
		}
		if text == "" {
			return nil
		}
		return []byte(text)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	data, stat, err := c.Reconfig(ctx, wire.ReconfigRequest{JoiningServers: fill(r.joining), LeavingServers: fill(r.leaving), NewMembers: fill(r.full), CurConfigID: r.from})
	if err != nil {
		return zkclient.CodeOf(err).String()
	}
	members, ok := strings.CutSuffix(string(data), fmt.Sprintf("version=%x", stat.Mzxid))
	if !ok {
		return fmt.Sprintf("version is not the zxid %x: %q", stat.Mzxid, data)
	}
	return c.withPlaceholders(members)
}

// withPlaceholders replaces member lines with their placeholders and sorts them.
func (c *reconfigClient) withPlaceholders(members string) string {
	lines := strings.Split(strings.TrimSpace(members), "\n")
	for i, line := range lines {
		if at := slices.IndexFunc(c.names, func(n placeholder) bool { return n.own == line }); at >= 0 {
			lines[i] = c.names[at].name
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, " ")
}
