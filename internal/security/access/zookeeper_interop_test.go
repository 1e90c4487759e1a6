package access_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

// Apache ZooKeeper can use a server's access file as its key store and trust store. During a
// rotation, it accepts clients with both old and new files.
func TestInteropFilesWithApacheZooKeeper(t *testing.T) {
	reference.Need(t)
	dir := t.TempDir()
	a, err := access.New("127.0.0.1", access.X509)
	if err != nil {
		t.Fatal(err)
	}
	files := func(round string) (server string, worker *access.File) {
		for _, role := range []task.Role{task.RoleServer, task.RoleWorker} {
			text, err := a.Issue(access.Request{Role: role, Name: "127.0.0.1", Until: time.Now().Add(time.Hour)})
			if err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(dir, round+"-"+role.String()+".pem")
			if err := os.WriteFile(path, text, 0o600); err != nil {
				t.Fatal(err)
			}
			if worker, err = access.Read(path); err != nil {
				t.Fatal(err)
			}
		}
		return filepath.Join(dir, round+"-server.pem"), worker
	}
	oldServer, oldWorker := files("before")
	if err := a.Rotate(); err != nil {
		t.Fatal(err)
	}
	newServer, newWorker := files("during")
	for _, server := range []string{oldServer, newServer} {
		addr := reference.FreeAddr(t)
		_, port, _ := net.SplitHostPort(addr)
		reference.Start(t, reference.Version39, "secureClientPort="+port, "secureClientPortAddress=127.0.0.1",
			"serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
			"ssl.keyStore.location="+server, "ssl.trustStore.location="+server, "ssl.clientAuth=need")
		for _, worker := range []*access.File{oldWorker, newWorker} {
			s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{addr}, Dial: worker.Dial, ConnectTimeout: 20 * time.Second})
			if err != nil {
				t.Errorf("worker whose file expires %v, server with %s: %v", worker.Expires, filepath.Base(server), err)
				continue
			}
			if _, _, err := s.Children(t.Context(), "/"); err != nil {
				t.Error(err)
			}
			_ = s.Close()
		}
	}
}
