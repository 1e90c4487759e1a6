package library_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/certs/certstest"
)

// A mistake in a definition or a configuration is reported by the first call that uses it.
func TestInvalidDefinitionsAndConfigs(t *testing.T) {
	client, err := mw.Open(mw.ClientConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx := t.Context()
	handle := func(context.Context, int) (int, error) { return 0, nil }
	submit := func(k *mw.Kind[int, int], options ...mw.Option) error {
		_, err := k.Submit(ctx, client, 1, options...)
		return err
	}
	run := func(muxed ...*mw.Kind[int, int]) error {
		mux := mw.NewMux()
		for _, k := range muxed {
			k.Handle(mux, handle)
		}
		return mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux}).Run(ctx)
	}
	good, bad := mw.Define[int, int]("good"), mw.Define[int, int]("bad", mw.Timeout(-time.Second))
	tests := []struct {
		name string
		err  error
		want string
	}{
		{"bad definition, submitted", submit(bad), `define "bad": task: spec: timeout is negative`},
		{"bad definition, handled", run(bad), `define "bad": task: spec: timeout is negative`},
		{"no name", submit(mw.Define[int, int]("")), "empty"},
		{"bad option", submit(good, mw.Priority(101)), "priority is 101, must be from -100 to 100"},
		{"encoding of one task", submit(good, mw.Encoding(gobCodec{})), "valid only in Define"},
		{"two handlers", run(good, good), "good has two handlers"},
		{"no handler", run(), "no handlers"},
		{"no mux", mw.NewWorker(mw.WorkerConfig{Client: client}).Run(ctx), "no Mux"},
		{"no client", mw.NewWorker(mw.WorkerConfig{}).Run(ctx), "no Client"},
	}
	for _, tt := range tests {
		if tt.err == nil || !strings.Contains(tt.err.Error(), tt.want) || strings.Count(tt.err.Error(), "mw: ") > 1 {
			t.Errorf("%s: %v, want %q", tt.name, tt.err, tt.want)
		}
	}
	if _, err := mw.Open(mw.ClientConfig{Servers: "http://localhost"}); err == nil || !strings.Contains(err.Error(), "want host:port") {
		t.Errorf("a URL as a server: %v", err)
	}
}

// A task's options add to the kind's options and do not affect the next task.
func TestTaskOptionsDoNotModifyKind(t *testing.T) {
	inBubble(t, func(b bubble) {
		kind := mw.Define[int, int]("kind", mw.Spec(func(s *task.Spec) { s.On = map[string]string{"disk": "ssd"} }))
		far := mw.Spec(func(s *task.Spec) { s.On["room"] = "far" })
		tasks, err := submit.Open(submit.Config{Coordinator: b.coordinatorConfig(b.server.Dial)})
		if err != nil {
			b.Fatal(err)
		}
		defer tasks.Close()
		for n, options := range [][]mw.Option{{far}, nil} {
			one, err := kind.Submit(b.ctx, b.client, n, options...)
			if err != nil {
				b.Fatal(err)
			}
			got, _, err := tasks.Task(b.ctx, task.ID(one.ID()))
			if want := 1 + len(options); err != nil || len(got.Spec.On) != want {
				b.Errorf("task %d needs %v, %v; want %d labels", n, got.Spec.On, err, want)
			}
		}
	})
}

// A shell command may have the same name as a kind.
func TestTasksOmitsCommandsWithSameName(t *testing.T) {
	inBubble(t, func(b bubble) {
		tasks, err := submit.Open(submit.Config{Coordinator: b.coordinatorConfig(b.server.Dial)})
		if err != nil {
			b.Fatal(err)
		}
		defer tasks.Close()
		if _, err := tasks.Submit(b.ctx, task.Spec{Name: count.Name(), Shell: "true"}); err != nil {
			b.Fatal(err)
		}
		want := b.submit().ID()
		for found, err := range count.Tasks(b.ctx, b.client) {
			if err != nil || found.ID() != want {
				b.Errorf("found %v, %v; want only %s", found, err, want)
			}
		}
	})
}

// A caller that has only an ID, for example from a request, cannot read or cancel a task of another
// kind.
func TestTaskOfAnotherKindIsNotFound(t *testing.T) {
	inBubble(t, func(b bubble) {
		id := b.submit().ID()
		other, err := mw.Define[int, int]("other").Task(b.client, id)
		if err != nil {
			b.Fatal(err)
		}
		_, statusErr := other.Status(b.ctx)
		_, waitErr := other.Wait(b.ctx)
		for _, err := range []error{statusErr, waitErr, other.Cancel(b.ctx)} {
			if !errors.Is(err, mw.ErrNoTask) {
				b.Errorf("got %v, want ErrNoTask", err)
			}
		}
		if same, err := count.Task(b.client, id); err != nil || same.Cancel(b.ctx) != nil {
			b.Error("the task's own kind cannot cancel it")
		}
	})
}

// startTLSProxy starts a TLS proxy in front of the examples' server, and returns its address.
func startTLSProxy(t *testing.T, cfg *tls.Config) string {
	front, err := tls.Listen("tcp", "127.0.0.1:0", cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { front.Close() })
	go func() { // exits when front is closed
		for {
			secure, err := front.Accept()
			if err != nil {
				return
			}
			go func() { // exits when the connection is closed
				defer secure.Close()
				plain, err := net.Dial("tcp", os.Getenv("MW_SERVERS"))
				if err != nil {
					return
				}
				defer plain.Close()
				go io.Copy(secure, plain)
				_, _ = io.Copy(plain, secure)
			}()
		}
	}()
	return front.Addr().String()
}

func TestClientVerifiesServerCertificate(t *testing.T) {
	ca := certstest.NewIssuer(t, "ca")
	addr := startTLSProxy(t, &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certstest.Server("server"))}})
	for _, tt := range []struct {
		name  string
		trust *x509.CertPool
		ok    bool
	}{{"the server's CA", ca.Pool(), true}, {"another CA", certstest.NewIssuer(t, "other").Pool(), false}} {
		client, err := mw.Open(mw.ClientConfig{Servers: addr, TLS: &tls.Config{RootCAs: tt.trust}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		if tt.ok {
			ctx = t.Context()
		}
		_, err = count.Submit(ctx, client, 1)
		if (err == nil) != tt.ok {
			t.Errorf("a client that trusts %s: %v", tt.name, err)
		}
		cancel()
		_ = client.Close()
	}
}

// An access file is the only credential that a client needs.
func TestClientWithAnAccessFile(t *testing.T) {
	// The queue must exist. A client with an access file would create it with ACLs, which this server lacks.
	if _, err := count.Submit(t.Context(), client, 1); err != nil {
		t.Fatal(err)
	}
	authority, err := access.New("zk1", access.X509)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, role := range []task.Role{task.RoleServer, task.RoleClient} {
		text, err := authority.Issue(access.Request{Role: role, Name: "zk1", Until: time.Now().Add(time.Hour)})
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, role.String()), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server, err := tls.LoadX509KeyPair(filepath.Join(dir, "server"), filepath.Join(dir, "server"))
	if err != nil {
		t.Fatal(err)
	}
	addr := startTLSProxy(t, &tls.Config{Certificates: []tls.Certificate{server}, ClientAuth: tls.RequireAnyClientCert})
	client, err := mw.Open(mw.ClientConfig{Servers: addr, Access: filepath.Join(dir, "client")})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := count.Submit(t.Context(), client, 1); err != nil {
		t.Error(err)
	}
	if _, err := mw.Open(mw.ClientConfig{Access: filepath.Join(dir, "lost")}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing access file: got %v, want fs.ErrNotExist", err)
	}
}
