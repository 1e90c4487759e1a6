package upgrade_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// everyZnodeKind is a zkCli script that creates znodes of every kind.
const everyZnodeKind = `
create /plain one
create /plain/child
create /plain/empty ""
set /plain two
create /line
create -s /line/n- first
create -s /line/n- second
create -s /line/n- third
delete /line/n-0000000001
create -c /container
create -c /container/member
create -t 1099511627775 /ttl "for 34 years"
create -s -t 1099511627775 /line/ttl-
addauth digest ann:secret
create /ann hers auth::cdrwa
create /public data world:anyone:r,digest:ann:gibberish:cdrwa
setquota -n 10 /plain
setquota -B 100000 /line
create /plain/counted 12345
setAcl /line world:anyone:cdrwa
set /line/n-0000000000 again
create /öffentlich 'é and "quotes"'
`

func TestServerReadsStandaloneData(t *testing.T) {
	forEachRecording(t, withRecording("server", releases), testStandaloneData)
}

// testStandaloneData opens the data directory of a standalone server. The directory has a
// snapshot, later log entries, and an open session.
func testStandaloneData(t *testing.T, r recorded) {
	if recording() {
		recordServer(t, r, clustertest.Config{ServerFlags: []string{"--set", "snapCount=20"}}, "server")
	}
	c := r.resume(t, "server", clustertest.Config{})
	r.compare(t, "server.txt", dumpTree(t, c.Servers()))

	if got := mw(t, c, "zk", "create", "-s", "/line/n-"); got != "Created /line/n-0000000004\n" {
		t.Errorf("next sequential znode: got %q", got)
	}
	check(t, c.Server().Kill())
	check(t, c.Server().Start())
	if got := mw(t, c, "zk", "get", "/plain"); got != "two\n" {
		t.Errorf("/plain after a restart: got %q, want two", got)
	}
}

func TestServerRestoresMemberData(t *testing.T) {
	forEachRecording(t, withRecording("member", releases), testMemberData)
}

// testMemberData backs up the data directory of one of three members and restores it, as an
// operator would after losing the other two.
func testMemberData(t *testing.T, r recorded) {
	if recording() {
		recordServer(t, r, clustertest.Config{Members: 3, ServerFlags: []string{"--set", "snapCount=20"}}, "member")
	}
	dir := t.TempDir()
	r.unpack(t, "member", dir+"/member")
	program := r.binary(t)
	for _, args := range [][]string{
		{"server", "backup", "--data", dir + "/member", dir + "/backup"},
		{"server", "restore", dir + "/backup"}, // into $MW_DATA/server
	} {
		cmd := exec.Command(program, args...)
		cmd.Env = append(os.Environ(), "MW_DATA="+dir, "MW_ACCESS=none")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}
	c := start(t, clustertest.Config{Binary: program, Dir: dir})
	got := dumpTree(t, c.Servers())
	if !recording() {
		// The restore deletes an ephemeral znode with a zxid that grows with the backup's age. The
		// recordings have the zxid of a backup without an age.
		root, rest, _ := strings.Cut(got, "\n")
		got = regexp.MustCompile(`Pzxid:\d{15,}`).ReplaceAllString(root, fmt.Sprint("Pzxid:", 0x1_0001_0000_0001)) + "\n" + rest
	}
	if string(r) == releases[0] && !recording() {
		// A backup made by release 0.1.0 lacks the last write, which created the ephemeral znode
		// /guest. A backup made by the working tree includes /guest, and the restore deletes it.
		// The root's Stat therefore counts two more child changes.
		const root = "Cversion:%d Aversion:0 EphemeralOwner:0 DataLength:0 NumChildren:9 Pzxid:%d}"
		got = strings.Replace(got, fmt.Sprintf(root, 9, 0x1_0001_0000_0001), fmt.Sprintf(root, 7, 0x1_0000_001d), 1)
		mustHaveGuest(t, dir+"/backup")
	}
	r.compare(t, "member.txt", got)
}

// mustHaveGuest checks that a backup has /guest, the last write before the server was killed.
func mustHaveGuest(t *testing.T, file string) {
	t.Helper()
	raw := must(os.ReadFile(file))(t)
	b := must(zkserver.ReadBackup(bytes.NewReader(raw)))(t)
	if _, _, err := b.Tree.Get("/guest", nil); err != nil {
		t.Errorf("/guest: %v", err)
	}
}

// recordServer fills a server of the release with znodes, kills it, and records its data directory.
func recordServer(t *testing.T, r recorded, cfg clustertest.Config, name string) {
	t.Helper()
	cfg.Binary, cfg.Dir = r.binary(t), t.TempDir()
	c := start(t, cfg)
	script := exec.Command(c.Binary(), "zk")
	script.Env, script.Stdin = c.Environ(), strings.NewReader(everyZnodeKind)
	var stderr strings.Builder
	script.Stderr = &stderr
	if out, err := script.Output(); err != nil || stderr.Len() > 0 {
		t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	dir := filepath.Join(cfg.Dir, filepath.Base(c.Members()[0].Name))
	await(t, "a snapshot", func() bool { return len(must(filepath.Glob(dir+"/*.snap"))(t)) > 0 })
	mw(t, c, "zk", "create", "/last", "in the log alone")
	guest := must(client.Dial(t.Context(), client.Config{Servers: strings.Split(c.Servers(), ","), SessionTimeout: 30 * time.Second}))(t)
	defer guest.Close()
	if _, err := guest.Create(t.Context(), "/guest", nil, wire.FlagEphemeral, client.OpenACL); err != nil {
		t.Fatal(err)
	}
	check(t, c.Members()[0].Kill())
	r.packServer(t, dir, name)
	check(t, os.RemoveAll(dir))
}
