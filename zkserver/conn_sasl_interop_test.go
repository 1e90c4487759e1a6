package zkserver_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/sasltest"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/mwqueue/mw/zkserver/zoocfg"
)

const jaasProperty = "java.security.auth.login.config"

// bothSASLServers runs a test against mw and, if MW_INTEROP is set, Apache ZooKeeper 3.9. Both
// servers read testdata/jaas.conf and the given lines of zoo.cfg.
func bothSASLServers(t *testing.T, lines string, test func(t *testing.T, addr string)) {
	lines += "\nauthProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
	file, err := filepath.Abs("testdata/jaas.conf")
	if err != nil {
		t.Fatal(err)
	}
	t.Run("mw", func(t *testing.T) {
		c, err := zoocfg.Parse("zoo.cfg", []byte(lines))
		if err == nil {
			err = c.LoadSASL("zoo.cfg", map[string]string{jaasProperty: file}, os.ReadFile)
		}
		if err != nil {
			t.Fatal(err)
		}
		option := func(cfg *zkserver.Config) { cfg.SASL, cfg.EnforceAuth = zkserver.SASL(c.SASL), c.AuthSchemes }
		test(t, zktest.NewServer(t, option).Addr())
	})
	t.Run("Apache ZooKeeper", func(t *testing.T) {
		reference.Interop(t)
		t.Setenv("SERVER_JVMFLAGS", "-D"+jaasProperty+"="+file)
		test(t, reference.Start(t, reference.Version39, lines).Addr())
	})
}

// connectAs opens a session, and authenticates unless user is empty.
func connectAs(t *testing.T, addr, user string) *client {
	t.Helper()
	c := (&fixture{t: t, addr: addr}).client()
	if !c.handshake(wire.ConnectRequest{TimeoutMillis: 60_000}) {
		t.Fatal("no session")
	}
	do := func(op wire.Op, request, reply wire.Record) wire.Code { return c.do(op, request, reply).Err }
	if user != "" && sasltest.Login(do, user, "secret") != wire.OK {
		t.Fatalf("%s cannot log in", user)
	}
	return c
}

// failLogin sends a wrong password, and expects a reply with the given code and a null token.
func failLogin(t *testing.T, addr, user string, want wire.Code) *client {
	t.Helper()
	c := connectAs(t, addr, "")
	var challenge wire.SASLResponse
	c.do(wire.OpSASL, &wire.SASLRequest{Token: []byte{}}, &challenge)
	if !regexp.MustCompile(`^realm="zk-sasl-md5",nonce="[^"]{20,}",charset=utf-8,algorithm=md5-sess$`).Match(challenge.Token) {
		t.Errorf("challenge = %s", challenge.Token)
	}
	c.send(wire.OpSASL, &wire.SASLRequest{Token: sasltest.Response(challenge.Token, user, "")})
	if r := c.reply(); r.Err != want || r.Zxid != 0 || string(r.body) != "\xff\xff\xff\xff" {
		t.Errorf("wrong password of %s: %+v, want %v", user, r, want)
	}
	return c
}

func checkWhoAmI(t *testing.T, c *client, want ...string) {
	t.Helper()
	var who wire.WhoAmIResponse
	c.do(wire.OpWhoAmI, &wire.Empty{}, &who)
	var got []string
	for _, id := range who.IDs {
		got = append(got, id.Scheme+":"+id.ID)
	}
	if slices.Sort(got); !slices.Equal(got, append([]string{"ip:127.0.0.1"}, want...)) {
		t.Errorf("whoAmI = %q, want the address and %q", got, want)
	}
}

func TestInteropSASL(t *testing.T) {
	bothSASLServers(t, "superUser.1=root", func(t *testing.T, addr string) {
		t.Run("logins", func(t *testing.T) { testSASLLogins(t, addr) })
		t.Run("ACLs", func(t *testing.T) { testSASLACLs(t, addr) })
		t.Run("kazoo", func(t *testing.T) {
			reference.Interop(t)
			reference.Install(t, "/usr/lib/python3/dist-packages/kazoo/client.py", "python3-kazoo")
			reference.Install(t, "/usr/lib/python3/dist-packages/puresasl/client.py", "python3-pure-sasl")
			checkResults(t, exec.Command("/usr/bin/python3", "testdata/sasl_login.py", addr), "sasl ann", "CONNECTED AUTH_FAILED")
		})
		t.Run("Java", func(t *testing.T) {
			reference.Interop(t)
			java, classPath := testenv.ZooKeeper39(t)
			args := append(strings.Fields(reference.JVMFlags), "-cp", classPath, "-Dstdout.encoding=UTF-8",
				"-Dzookeeper.fips-mode=false", "-D"+jaasProperty+"=testdata/jaas.conf", "testdata/SaslLogin.java", addr)
			checkResults(t, exec.Command(java, args...), "Client SaslAuthenticated", "reconnect SaslAuthenticated", "ann",
				"Latin1 SaslAuthenticated", "jörg", "Cyrillic SaslAuthenticated", "ivan", "Wrong AuthFailed")
		})
	})
}

// checkResults runs a client program, and compares the output lines that start with "> ".
func checkResults(t *testing.T, cmd *exec.Cmd, want ...string) {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	var got []string
	for line := range strings.SplitSeq(string(out), "\n") {
		if result, ok := strings.CutPrefix(line, "> "); ok {
			got = append(got, result)
		}
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q\n%s%s", got, err, want, out, &stderr)
	}
}

func testSASLLogins(t *testing.T, addr string) {
	checkWhoAmI(t, connectAs(t, addr, "ann"), "sasl:ann")
	checkWhoAmI(t, connectAs(t, addr, "root"), "sasl:root", "super:")
	checkWhoAmI(t, connectAs(t, addr, "app/host@REALM"), "sasl:app/host@REALM")
	failLogin(t, addr, "ann", wire.AuthFailed).closed()
	failLogin(t, addr, "nobody", wire.AuthFailed).closed()

	if r := connectAs(t, addr, "").do(wire.OpSASL, &wire.SASLRequest{Token: []byte("x")}, nil); r.Err != wire.OK {
		t.Errorf("initial response: %v", r.Err)
	}
	c := connectAs(t, addr, "ann")
	c.send(wire.OpSASL, &wire.SASLRequest{Token: []byte{}})
	if r := c.reply(); r.Err != wire.AuthFailed {
		t.Fatalf("second login: %v", r.Err)
	}
	c.closed()
}

func testSASLACLs(t *testing.T, addr string) {
	ann := connectAs(t, addr, "ann")
	create := func(path, scheme, id string) wire.Code {
		acl := []wire.ACL{{Perms: wire.PermAll, Scheme: scheme, ID: id}}
		return ann.do(wire.OpCreate, &wire.CreateRequest{Path: path, ACL: acl}, nil).Err
	}
	create("/ann", "auth", "")
	create("/digest", "digest", "ann:hash")
	for user, allowed := range map[string]string{"": "", "bob": "", "ann": "/ann", "super": "/ann", "root": "/ann /digest"} {
		c := connectAs(t, addr, user)
		for _, path := range []string{"/ann", "/digest"} {
			want := wire.NoAuth
			if strings.Contains(allowed, path) {
				want = wire.OK
			}
			_, _, read := c.get(path, false)
			if write := c.do(wire.OpSetData, &wire.SetDataRequest{Path: path, Version: -1}, nil).Err; read != want || write != want {
				t.Errorf("%s as %q: read %v, write %v; want %v", path, user, read, write, want)
			}
		}
	}
	for want, ids := range map[wire.Code][]string{
		wire.OK:         {"", "a:b", "a/b/c", "@", "a/b@c"},
		wire.InvalidACL: {"a@b@c", "a@b/c", "a/b/c@d"},
	} {
		for _, id := range ids {
			if got := create(fmt.Sprintf("/id-%x", id), "sasl", id); got != want {
				t.Errorf("ACL sasl:%s: %v, want %v", id, got, want)
			}
		}
	}
}

func TestInteropSASLFailureIsAllowed(t *testing.T) {
	bothSASLServers(t, "allowSaslFailedClients=true", func(t *testing.T, addr string) {
		checkWhoAmI(t, failLogin(t, addr, "ann", wire.OK))
	})
}

func TestInteropSASLIsRequired(t *testing.T) {
	bothSASLServers(t, "allowSaslFailedClients=true\nsessionRequireClientSASLAuth=true", func(t *testing.T, addr string) {
		failLogin(t, addr, "ann", wire.SessionClosedRequireSASLAuth).closed()
		if _, _, code := connectAs(t, addr, "").get("/", false); code != wire.SessionClosedRequireSASLAuth {
			t.Errorf("read without a login: %v", code)
		}
		connectAs(t, addr, "ann").create("/x", "", 0)
	})
}
