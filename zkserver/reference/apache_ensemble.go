package reference

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// An Ensemble is a replicated group of Apache ZooKeeper servers.
type Ensemble struct {
	Servers []*Server // member N is Servers[N-1]
}

// StartEnsemble starts n servers, configured as by [Start], and waits until all of them are
// serving.
func StartEnsemble(t testing.TB, n int, lines ...string) *Ensemble {
	t.Helper()
	lines = append([]string{"initLimit=20", "syncLimit=10"}, lines...)
	for number := range n {
		lines = append(lines, fmt.Sprintf("server.%d=127.0.0.1:%s:%s", number+1, freePort(t), freePort(t)))
	}
	e := &Ensemble{}
	for number := range n {
		s := newServer(t, lines...)
		s.writeMyID(number + 1)
		s.launch()
		e.Servers = append(e.Servers, s)
	}
	for _, s := range e.Servers {
		s.await()
	}
	return e
}

// Connect returns the connection string: all client addresses, separated by commas.
func (e *Ensemble) Connect() string {
	var all []string
	for _, s := range e.Servers {
		all = append(all, s.addr)
	}
	return strings.Join(all, ",")
}

// Leader waits until a running server is the leader, and returns that server.
func (e *Ensemble) Leader(t testing.TB) *Server {
	t.Helper()
	for deadline := time.Now().Add(startTimeout); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		for _, s := range e.Servers {
			if s.Mode() == "leader" {
				return s
			}
		}
	}
	t.Fatal("reference: no leader")
	return nil
}

// freePort returns the port of FreeAddr.
func freePort(t testing.TB) string {
	t.Helper()
	port, err := socket.FreePort()
	if err != nil {
		t.Fatalf("reference: find a free port: %v", err)
	}
	return port
}
