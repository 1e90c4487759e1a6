package zkserver_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/certs/certstest"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func allWords(cfg *zkserver.Config) { cfg.Words = []string{"*"} }

// word sends a four-letter word and returns the answer.
func word(t *testing.T, s *zktest.Server, name string) string {
	t.Helper()
	c := dial(t, s)
	c.write([]byte(name))
	return string(c.rest())
}

// mntrValue returns one value from the output of the four-letter word "mntr".
func mntrValue(t *testing.T, s *zktest.Server, name string) string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^zk_` + name + `\t(.*)$`).FindStringSubmatch(word(t, s, "mntr"))
	if m == nil {
		t.Fatalf("mntr has no zk_%s", name)
	}
	return m[1]
}

func TestConsListsConnections(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, allWords)
	c := connect(t, s)
	c.create("/a", "", 0)
	c.exists("/a", false)
	want := fmt.Sprintf(`(?m)^ /%s\[1\]\(queued=0,recved=3,sent=3,sid=0x%x,lop=EXIS,est=\d{13},to=10000,lcxid=0x2,lzxid=0x10000000\d,lresp=\d+,llat=\d+,minlat=\d+,avglat=\d+,maxlat=\d+\)\n \S+\[0\]\(queued=0,recved=1,sent=0\)\n\n$`,
		regexp.QuoteMeta(c.nc.LocalAddr().String()), uint64(c.conn.SessionID))
	if got := word(t, s, "cons"); !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("cons = %q, want a match of %q", got, want)
	}
	if got := word(t, s, "crst"); got != "Connection stats reset.\n" {
		t.Errorf("crst = %q", got)
	}
	if got := word(t, s, "cons"); !strings.Contains(got, "recved=0,sent=0,sid=") || !strings.Contains(got, "lop=NA") {
		t.Errorf("cons after crst = %q", got)
	}
	if got := mntrValue(t, s, "packets_received"); got == "0" || got == "1" {
		t.Errorf("crst reset %s", "the server-wide packet count")
	}
}

func TestSrstResetsCountsAndLatencies(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, allWords)
	c := connect(t, s)
	for i := range 5 {
		c.create(fmt.Sprintf("/%d", i), "", 0)
	}
	if got := mntrValue(t, s, "cnt_updatelatency"); got != "5" {
		t.Errorf("%s writes are counted, want 5", got)
	}
	if mntrValue(t, s, "cnt_fsynctime") == "0" || mntrValue(t, s, "max_client_response_size") == "-1" {
		t.Error("syncs or sizes of replies are not counted")
	}
	word(t, s, "srst")
	for name, want := range map[string]string{
		"cnt_updatelatency": "0", "bytes_received_count": "0", "response_bytes": "0", "max_client_response_size": "-1", "max_latency": "0",
	} {
		if got := mntrValue(t, s, name); got != want {
			t.Errorf("after srst %s is %s, want %s", name, got, want)
		}
	}
	c.exists("/0", false)
	if got := mntrValue(t, s, "cnt_readlatency"); got != "1" {
		t.Errorf("%s reads are counted after srst, want 1", got)
	}
}

func TestHandshakeTimeoutsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := zktest.NewServer(t, zktest.InMemory, allWords)
		dial(t, s).closed() // closed by the handshake timeout
		gone := dial(t, s)
		gone.nc.Close() // closed by the client
		synctest.Wait()
		if got := mntrValue(t, s, "sessionless_connections_expired"); got != "1" {
			t.Errorf("%s connections are counted, want 1", got)
		}
	})
}

func TestDumpListsSessionsAndEphemerals(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, allWords)
	c := connect(t, s)
	for _, path := range []string{"/f", "/e", "/g"} {
		c.create(path, "", wire.FlagEphemeral)
	}
	want := fmt.Sprintf(`(?s)^SessionTracker dump:\nSession Sets \(1\)/\(1\):\n1 expire at \w{3} \w{3} \d\d \d\d:\d\d:\d\d \S+ \d{4}:\n\t0x%x\nephemeral nodes dump:\nSessions with Ephemerals \(1\):\n0x%[1]x:\n\t/e\n\t/f\n\t/g\nConnections dump:\nConnections Sets \(\d\)/\(2\):\n.*\tip: /%s sessionId: 0x%[1]x\n`,
		uint64(c.conn.SessionID), regexp.QuoteMeta(c.nc.LocalAddr().String()))
	if got := word(t, s, "dump"); !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("dump = %q, want a match of %q", got, want)
	}
}

func TestWatchWordsListDataWatches(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, allWords)
	c := connect(t, s)
	c.exists("/a", true)
	c.exists("/b", true)
	id := fmt.Sprintf("0x%x", uint64(c.conn.SessionID))
	for name, want := range map[string]string{
		"wchs": "1 connections watching 2 paths\nTotal watches:2\n",
		"wchc": id + "\n\t/a\n\t/b\n\n",
		"wchp": "/a\n\t" + id + "\n/b\n\t" + id + "\n\n",
	} {
		if got := word(t, s, name); got != want {
			t.Errorf("%s = %q, want %q", name, got, want)
		}
	}
}

func TestConfAndDirsShowDataDirectory(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, allWords)
	if got := word(t, s, "conf"); !strings.Contains(got, "\ndataDir="+s.Dir()+"\n") || !strings.Contains(got, "\ntickTime=500\n") {
		t.Errorf("conf = %q", got)
	}
	if got := word(t, s, "dirs"); !regexp.MustCompile(`^datadir_size: [1-9]\d+\nlogdir_size: [1-9]\d+\n$`).MatchString(got) {
		t.Errorf("dirs = %q", got)
	}
	if got := word(t, s, "envi"); !strings.HasPrefix(got, "Environment:\nzookeeper.version=3.9.4-mw") {
		t.Errorf("envi = %q", got)
	}
}

func TestHTTPMonitoringEndpoints(t *testing.T) {
	t.Parallel()
	for metrics, shared := range map[string]bool{"127.0.0.1:0": true, "localhost:0": false} {
		cfg := zkserver.Config{Listen: "127.0.0.1:0", Dir: t.TempDir(), File: "clientPort=2181\n",
			Operators: zkserver.Operators{Admin: "127.0.0.1:0", Metrics: metrics, ProcessMetrics: true}}
		server := run(t, cfg)
		var got map[string]any
		if err := json.Unmarshal([]byte(fetch(t, server.AdminAddr().String()+"/commands/monitor")), &got); err != nil {
			t.Fatal(err)
		}
		if got["znode_count"] != 5.0 && got["error"] != "This ZooKeeper instance is not currently serving requests" {
			t.Errorf("monitor: %v", got)
		}
		if text := fetch(t, server.MetricsAddr().String()+"/metrics"); !strings.Contains(text, "process_open_fds ") {
			t.Errorf("metrics: %q", text)
		}
		if same := server.AdminAddr().String() == server.MetricsAddr().String(); same != shared {
			t.Errorf("one address for both: %v, want %v", same, shared)
		}
	}
}

// If a monitoring address is in use, Open fails before it creates the data directory.
func TestOpenFailsIfMonitoringAddressInUse(t *testing.T) {
	t.Parallel()
	taken := run(t, zkserver.Config{Listen: "127.0.0.1:0", Dir: t.TempDir()})
	cfg := zkserver.Config{Listen: "127.0.0.1:0", Dir: filepath.Join(t.TempDir(), "d"), Operators: zkserver.Operators{Metrics: taken.Addr().String()}}
	if _, err := zkserver.Open(cfg); err == nil || !strings.Contains(err.Error(), "metrics: listen tcp "+taken.Addr().String()) {
		t.Errorf("open: %v", err)
	}
	if _, err := os.Stat(cfg.Dir); err == nil {
		t.Error("the data directory was created")
	}
}

func fetch(t *testing.T, url string) string {
	t.Helper()
	resp, err := http.Get("http://" + url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// run opens and runs a server until the test ends.
func run(t *testing.T, cfg zkserver.Config) *zkserver.Server {
	t.Helper()
	server, err := zkserver.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- server.Run(t.Context()) }() // t.Context is cancelled before the cleanup functions run
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return server
}

func TestMntrCountsFiredWatches(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, allWords)
	w, a, b := connect(t, s), connect(t, s), connect(t, s)
	a.exists("/x", true)
	b.exists("/x", true)
	w.create("/x", "", 0) // fires two watches
	w.create("/unseen", "", 0)
	a.wantEvent(wire.EventCreated, "/x")
	b.wantEvent(wire.EventCreated, "/x")
	a.exists("/x", true)
	w.set("/x", "1")
	a.wantEvent(wire.EventDataChanged, "/x")
	b.children("/x", true)
	w.create("/x/y", "", 0)
	b.wantEvent(wire.EventChildrenChanged, "/x")
	b.exists("/x/y", true)
	w.delete("/x/y")
	b.wantEvent(wire.EventDeleted, "/x/y")
	for name, want := range map[string]string{
		"cnt_node_created_watch_count": "1", "sum_node_created_watch_count": "2", "avg_node_created_watch_count": "2.0",
		"cnt_node_changed_watch_count": "1", "sum_node_changed_watch_count": "1",
		"sum_node_children_watch_count": "1", "max_node_deleted_watch_count": "1", "cnt_node_deleted_watch_count": "1",
		"cnt_dead_watchers_cleaner_latency": "0",
	} {
		if got := mntrValue(t, s, name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	if mntrValue(t, s, "cnt_propagation_latency") == "0" {
		t.Error("propagation latency is not measured")
	}
	word(t, s, "srst")
	if got := mntrValue(t, s, "cnt_node_created_watch_count"); got != "0" {
		t.Errorf("after srst %s creations are counted", got)
	}
}

func TestMntrCountsReplayedTransactions(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, allWords, zktest.OnDisk(waltest.New(1)))
	if got := mntrValue(t, s, "cnt_startup_txns_loaded"); got != "0" {
		t.Errorf("a new server has applied transactions at its start: %s", got)
	}
	c := connect(t, s)
	c.create("/x", "", wire.FlagPersistent)
	c.set("/x", "1")
	s.PowerCut()
	s.Restart()
	if got := mntrValue(t, s, "cnt_startup_txns_loaded"); got != "1" {
		t.Fatalf("%s starts are counted, want 1", got)
	}
	if got := mntrValue(t, s, "sum_startup_txns_loaded"); got != "3" {
		t.Errorf("%s transactions, want 3: a session and two writes", got)
	}
}

// wordAt returns the answer to a four-letter word.
func wordAt(t *testing.T, addr, word string) string {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(nc, word); err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(nc)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// The expected lines come from Apache ZooKeeper 3.8.0 in an ensemble of three.
func TestFourLetterWordsReportMemberRoles(t *testing.T) {
	e := zktest.NewEnsemble(t, 3, allWords)
	leader := e.Leader()
	connect(t, leader).create("/x", "data", 0)
	follower := e.Servers()[0]
	if follower == leader {
		follower = e.Servers()[1]
	}
	port := `127\.0\.0\.1:\d+:6\d{4}:participant\n`
	tests := []struct {
		of    *zktest.Server
		word  string
		lines []string
	}{
		{leader, "srvr", []string{`Mode: leader\nNode count: \d+\nProposal sizes last/min/max: [1-9]\d*/[1-9]\d*/[1-9]\d*\n$`}},
		{leader, "stat", []string{`Mode: leader\n`}},
		{leader, "isro", []string{`^rw$`}},
		{leader, "mntr", []string{
			`(?m)^zk_server_state\tleader$`, `(?m)^zk_peer_state\tleading - broadcast$`, `(?m)^zk_quorum_size\t3$`, `(?m)^zk_synced_followers\t2$`,
			`(?m)^zk_synced_observers\t0$`, `(?m)^zk_synced_non_voting_followers\t0$`, `(?m)^zk_learners\t2$`, `(?m)^zk_pending_syncs\t0$`,
			`(?m)^zk_leader_uptime\t\d+$`, `(?m)^zk_last_proposal_size\t\d+$`, `(?m)^zk_member_1_lag\t\d+$`, `(?m)^zk_cnt_election_time\t[1-9]`,
		}},
		{leader, "conf", []string{`serverId=\d\ninitLimit=0\nsyncLimit=0\nelectionAlg=3\nelectionPort=0\nquorumPort=\d+\npeerType=0\nmembership: \nserver\.1=` + port + `server\.2=` + port + `server\.3=` + port + `version=0$`}},
		{follower, "srvr", []string{`Mode: follower\nNode count: \d+\n$`}},
		{follower, "mntr", []string{`(?m)^zk_server_state\tfollower$`, `(?m)^zk_peer_state\tfollowing - broadcast$`, `(?m)^zk_quorum_size\t3$`, `(?m)^zk_learner_proposal_received_count\t\d+$`}},
	}
	for _, tt := range tests {
		text := wordAt(t, tt.of.Addr(), tt.word)
		if tt.word == "mntr" && tt.of == leader { // followers may take a moment to appear
			for end := time.Now().Add(time.Minute); !regexp.MustCompile(`synced_followers\t2`).MatchString(text) && time.Now().Before(end); {
				text = wordAt(t, tt.of.Addr(), tt.word)
			}
		}
		for _, line := range tt.lines {
			if !regexp.MustCompile(line).MatchString(text) {
				t.Errorf("%s does not match %s:\n%s", tt.word, line, text)
			}
		}
	}
	for _, s := range e.Servers() {
		if s != follower {
			s.Stop()
		}
	}
	for end := time.Now().Add(time.Minute); ; {
		text := wordAt(t, follower.Addr(), "srvr")
		if text == "This ZooKeeper instance is not currently serving requests\n" {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("srvr without a quorum = %q", text)
		}
	}
}

// getStatus sends a GET request with the given Host header and returns the status code.
func getStatus(t *testing.T, url, host string) int {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	q.Host = host
	resp, err := http.DefaultClient.Do(q)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

func TestAdminServerRejectsForeignHostHeader(t *testing.T) {
	t.Parallel()
	s := run(t, zkserver.Config{Listen: "127.0.0.1:0", Dir: t.TempDir(), Operators: zkserver.Operators{Admin: "127.0.0.1:0"}})
	url := "http://" + s.AdminAddr().String() + "/commands/ruok"
	if got := getStatus(t, url, ""); got != http.StatusOK {
		t.Errorf("by address: %d", got)
	}
	if got := getStatus(t, url, "evil.example:8080"); got != http.StatusMisdirectedRequest {
		t.Errorf("with a foreign Host header: %d", got)
	}
}

// If clients need a certificate, requests to monitoring endpoints on non-loopback addresses need
// one too.
func TestRemoteMonitoringRequiresCertificate(t *testing.T) {
	t.Parallel()
	ca := certstest.NewIssuer(t, "ca")
	own := ca.Issue(t, certstest.Server("server"))
	file := writeFile(t, t.TempDir(), "server.pem", append(certstest.PEM(t, own), ca.PEM()...))
	s := run(t, zkserver.Config{
		Listen: "127.0.0.1:0", Dir: t.TempDir(), Operators: zkserver.Operators{Admin: "127.0.0.1:0", Metrics: ":0"},
		TLS: zkserver.TLS{Unify: true, Operators: true, Cert: file, Key: file, CA: file, ClientAuth: tls.RequireAndVerifyClientCert},
	})
	if got := getStatus(t, "http://"+s.AdminAddr().String()+"/commands/ruok", ""); got != http.StatusOK {
		t.Errorf("loopback endpoint: status %d", got)
	}
	_, port, _ := net.SplitHostPort(s.MetricsAddr().String())
	for _, tt := range []struct {
		url  string
		cfg  *tls.Config
		want int // 0 means no response
	}{
		{"https", &tls.Config{RootCAs: ca.Pool(), Certificates: []tls.Certificate{own}}, http.StatusOK},
		{"https", &tls.Config{RootCAs: ca.Pool()}, 0},
		{"http", nil, http.StatusBadRequest},
	} {
		c := http.Client{Transport: &http.Transport{TLSClientConfig: tt.cfg, DisableKeepAlives: true}}
		got := 0
		if resp, err := c.Get(tt.url + "://127.0.0.1:" + port + "/metrics"); err == nil {
			resp.Body.Close()
			got = resp.StatusCode
		}
		if got != tt.want {
			t.Errorf("%s with a certificate %v: %d, want %d", tt.url, tt.cfg != nil && tt.cfg.Certificates != nil, got, tt.want)
		}
	}
}

// Idle connections to the AdminServer are limited, and their slots are freed when they close.
func TestAdminConnectionsAreBounded(t *testing.T) {
	t.Parallel()
	const most = 64
	s := run(t, zkserver.Config{Listen: "127.0.0.1:0", Dir: t.TempDir(), Operators: zkserver.Operators{Admin: "127.0.0.1:0"}})
	addr := s.AdminAddr().String()
	open := make([]net.Conn, 3*most)
	ended := make(chan bool, len(open))
	for i := range open {
		nc, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		open[i] = nc
		go func() { // ends with the connection
			nc.Read(make([]byte, 1))
			ended <- true
		}()
	}
	deadline := time.After(30 * time.Second)
	for range len(open) - most {
		select {
		case <-ended:
		case <-deadline:
			t.Fatal("connections above the bound are not closed within 30s")
		}
	}
	for _, nc := range open {
		nc.Close()
	}
	eventually(t, "connections are accepted again", func() bool {
		resp, err := http.Get("http://" + addr + "/commands/ruok")
		if err == nil {
			resp.Body.Close()
		}
		return err == nil
	})
}
