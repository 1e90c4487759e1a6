// Package zktest provides utilities for testing programs that use ZooKeeper, in the style of
// net/http/httptest. It runs a real server in the test process, and can inject network faults
// between the server and its clients.
//
//	func TestElection(t *testing.T) {
//		server := zktest.NewServer(t)
//		proxy := zktest.NewProxy(t, server.Addr())
//		client := connect(proxy.Addr())
//		…
//		proxy.SetMode(zktest.Silence) // partition the client from the server
//		…
//		server.Restart() // like a restart after kill -9
//	}
//
// Everything is closed when the test ends, and no goroutine is left behind.
//
// [NewEnsemble] starts a replicated ensemble:
//
//	e := zktest.NewEnsemble(t, 3)
//	client := connect(e.Addr())
//	…
//	e.Leader().Stop() // another member takes over; Restart brings this one back
//
// # Virtual time
//
// In a testing/synctest bubble, time advances only when every goroutine is blocked. An hour of
// session timeouts then takes milliseconds, and the outcome is deterministic. Sockets do not work
// in a bubble, so pass [InMemory] to [NewServer] and connect the client with [Server.Dial]. The
// server then accepts in-memory pipes from a [Listener]:
//
//	synctest.Test(t, func(t *testing.T) {
//		server := zktest.NewServer(t, zktest.InMemory)
//		session, err := coordinator.Connect(ctx, coordinator.Config{Dial: server.Dial, …})
//		…
//		time.Sleep(time.Hour) // virtual
//	})
//
// [NewMemoryProxy] injects faults between two Listeners. The server's log is on a simulated disk,
// which supports power failures ([Server.PowerCut]).
//
// # Faults
//
//	SetMode(Pass)         forwards everything
//	SetMode(Refuse)       refuses new connections; existing connections keep working
//	SetMode(Silence)      holds back all bytes until the mode changes
//	SetMode(DropReplies)  forwards requests and drops replies
//	Cut                   closes every connection immediately
//	CutAfter              closes a connection after n bytes, even in the middle of a frame
//	SetDelay              delays every chunk by a random time
package zktest
