package access

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/task"
)

func newAuthority(t *testing.T, identity string) *Authority {
	t.Helper()
	a, err := New("zk1:2181,zk2:2181/q", identity)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// issue issues and parses an access file.
func issue(t *testing.T, a *Authority, role task.Role, name string) *File {
	t.Helper()
	f, err := Parse(name+".access", issueText(t, a, role, name))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func issueText(t *testing.T, a *Authority, role task.Role, name string) []byte {
	t.Helper()
	text, err := a.Issue(Request{Role: role, Name: name, Until: time.Now().Add(24 * time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestIssuedFileMatchesRequest(t *testing.T) {
	a := newAuthority(t, X509)
	for _, role := range task.Roles() {
		f := issue(t, a, role, "m1")
		if f.Role != role || f.Name != "m1" || f.Servers != "zk1:2181,zk2:2181/q" || f.Identity != X509 || f.User != "" {
			t.Errorf("file for a %s = %+v", role, f)
		}
		if until := time.Until(f.Expires); until < 23*time.Hour || until > 24*time.Hour {
			t.Errorf("the file expires in %v, want a day", until)
		}
		if got := f.Identities[role]; !slices.Equal(got, []string{"x509:CN=mw-" + role.String()}) {
			t.Errorf("identities of the %s: %q", role, got)
		}
	}
}

// handshake runs a TLS handshake between the holders of two files, and returns the errors of both
// sides. As in production, the server treats every certificate in its file as a CA.
func handshake(client, server *File) (clientErr, serverErr error) {
	cas := x509.NewCertPool()
	for _, c := range slices.Concat(server.certs, server.roots) {
		cas.AddCert(c)
	}
	own := tls.Certificate{PrivateKey: server.key}
	for _, c := range slices.Concat(server.certs, server.roots) {
		own.Certificate = append(own.Certificate, c.Raw)
	}
	near, far := net.Pipe()
	ended := make(chan error, 1)
	go func() {
		s := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{own}, ClientCAs: cas, ClientAuth: tls.RequireAndVerifyClientCert})
		err := s.Handshake()
		if err == nil {
			_, err = s.Write([]byte("x"))
		}
		ended <- err
		far.Close()
	}()
	c := tlsConn{Conn: tls.Client(near, client.TLS()), file: client.path}
	_, clientErr = c.Read(make([]byte, 1))
	clientErr = wrapRefusal(clientErr)
	near.Close()
	return clientErr, <-ended
}

func TestMutualAuthentication(t *testing.T) {
	a, other := newAuthority(t, X509), newAuthority(t, X509)
	server, worker := issue(t, a, task.RoleServer, "zk1"), issue(t, a, task.RoleWorker, "w1")
	for _, test := range []struct {
		name           string
		client, server *File
		want           error
	}{
		{"a worker", worker, server, nil},
		{"another server", issue(t, a, task.RoleServer, "zk2"), server, nil},
		{"a client of another authority", issue(t, other, task.RoleWorker, "w1"), server, ErrStranger},
	} {
		client, server := handshake(test.client, test.server)
		if !errors.Is(client, test.want) || (server == nil) != (test.want == nil) {
			t.Errorf("%s: client error %v, server error %v", test.name, client, server)
		}
	}
	if err, _ := handshake(server, worker); err == nil {
		t.Error("a worker can pretend to be a server")
	}
	forged := issue(t, other, task.RoleWorker, "w1")
	forged.roots = worker.roots
	if err, _ := handshake(forged, server); !errors.Is(err, ErrRefused) {
		t.Errorf("a certificate of another authority: %v, want %v", err, ErrRefused)
	}
}

// Two access files interoperate if and only if they share a CA.
func TestRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "authority")
	a := newAuthority(t, X509)
	pair := func() [2]*File {
		if err := a.Save(path); err != nil {
			t.Fatal(err)
		}
		saved, err := OpenAuthority(path)
		if err != nil {
			t.Fatal(err)
		}
		a = saved
		return [2]*File{issue(t, a, task.RoleServer, "zk1"), issue(t, a, task.RoleWorker, "w1")}
	}
	rounds := [][2]*File{pair()}
	for range 2 {
		if err := a.Rotate(); err != nil {
			t.Fatal(err)
		}
		if !a.Rotating() || a.Rotate() == nil {
			t.Error("a second rotation started during the first")
		}
		rounds = append(rounds, pair())
		if err := a.Finish(); err != nil {
			t.Fatal(err)
		}
		rounds = append(rounds, pair())
	}
	for i, servers := range rounds {
		for j, clients := range rounds {
			err, _ := handshake(clients[1], servers[0])
			// Files issued in an even round, outside a rotation, trust one CA. Files issued in an
			// odd round, during a rotation, trust the CAs of the previous and the next round.
			if works := max(i/2, j/2) <= min((i+1)/2, (j+1)/2); works != (err == nil) {
				t.Errorf("a client of round %d at a server of round %d: %v", j, i, err)
			}
		}
	}
	if a.Finish() == nil {
		t.Error("Finish succeeded without a rotation")
	}
	if n := len(a.Issued()); n != 2 {
		t.Errorf("%d files are remembered, want 2", n)
	}
}

// During a password rotation, the identities must include both the old and the new passwords.
func TestDigest(t *testing.T) {
	a := newAuthority(t, Digest)
	before := issue(t, a, task.RoleWorker, "w1")
	if !strings.HasPrefix(before.User, "worker:") || !before.Expires.IsZero() {
		t.Errorf("the file has the user %q and expires %v", before.User, before.Expires)
	}
	knows := func(ids task.Identities, f *File) bool {
		return slices.Contains(ids[f.Role], "digest:"+digest(f.User))
	}
	own := func() *File {
		f, err := a.Own()
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	if own().Formerly != "" {
		t.Error("Formerly is set before the first rotation")
	}
	first := own()
	if err := a.Rotate(); err != nil {
		t.Fatal(err)
	}
	during := issue(t, a, task.RoleWorker, "w1")
	if during.User == before.User || !knows(during.Identities, during) || !knows(during.Identities, before) {
		t.Errorf("during a rotation: %q, identities %q", during.User, during.Identities)
	}
	if err := a.Finish(); err != nil {
		t.Fatal(err)
	}
	if own().Formerly != first.User {
		t.Error("the authority has dropped the old password, which the ACLs may still require")
	}
	after := issue(t, a, task.RoleWorker, "w1")
	if after.User != during.User || knows(after.Identities, before) || !knows(after.Identities, own()) {
		t.Errorf("after a rotation: %q, identities %q", after.User, after.Identities)
	}
	if n := len(a.Issued()); n != 1 {
		t.Errorf("%d files are remembered, want 1", n)
	}
	// This example is from ZooKeeper's Administrator's Guide,
	// "DigestAuthenticationProvider.superDigest".
	if got := digest("super:test"); got != "super:D/InIHSb7yEEbrWz8b9l71RjZJU=" {
		t.Errorf("digest of super:test = %s", got)
	}
}

// A valid replacement file takes effect immediately, and a damaged one is ignored.
func TestCurrent(t *testing.T) {
	a, path := newAuthority(t, Digest), filepath.Join(t.TempDir(), "access")
	replace := func(text []byte) {
		if err := replaceFile(path, text); err != nil {
			t.Fatal(err)
		}
	}
	replace(issueText(t, a, task.RoleClient, "m1"))
	first, err := Read(path)
	if err != nil {
		t.Fatal(err)
	}
	current := first.Follow()
	text := issueText(t, a, task.RoleWorker, "m1")
	for _, next := range [][]byte{text, text[:len(text)/2], nil} {
		replace(next)
		if scheme, user := current.User(); scheme != Digest || !strings.HasPrefix(user, "worker:") {
			t.Errorf("after a change: %q %q", scheme, user)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file has mode %v, %v", info.Mode(), err)
	}
}

// A connection fails soon after the password changes, so that the client authenticates again.
func TestFreshConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, path := newAuthority(t, Digest), filepath.Join(t.TempDir(), "access")
		if err := replaceFile(path, issueText(t, a, task.RoleClient, "m1")); err != nil {
			t.Fatal(err)
		}
		f, err := Read(path)
		if err != nil {
			t.Fatal(err)
		}
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		defer far.Close()
		nc, err := f.Follow().Fresh(func(context.Context, string, string) (net.Conn, error) { return near, nil })(t.Context(), "tcp", "zk1:2181")
		if err != nil {
			t.Fatal(err)
		}
		write := func() error {
			time.Sleep(reloadInterval)
			_, err := nc.Write([]byte("ping"))
			return err
		}
		if err := write(); err != nil {
			t.Errorf("write with an unchanged file: %v", err)
		}
		if err := replaceFile(path, issueText(t, a, task.RoleWorker, "m1")); err != nil {
			t.Fatal(err)
		}
		if err := write(); !errors.Is(err, errReplaced) {
			t.Errorf("the file was replaced: %v", err)
		}
	})
}

// Updating an authority through a symbolic link, for example to a USB stick, must modify the link's
// target.
func TestUpdateFollowsLink(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "authority"), filepath.Join(t.TempDir(), "authority")
	a, err := New("zk1", Digest)
	if err = errors.Join(err, a.Save(file), os.Symlink(file, link)); err != nil {
		t.Fatal(err)
	}
	if err := Update(link, func(a *Authority) error { a.Servers = "zk2"; return nil }); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Lstat(link); err != nil || info.Mode().IsRegular() {
		t.Errorf("the link was replaced by a file with mode %v, %v", info.Mode(), err)
	}
	if a, err := OpenAuthority(file); err != nil || a.Servers != "zk2" {
		t.Errorf("Servers = %q, %v", a.Servers, err)
	}
}
