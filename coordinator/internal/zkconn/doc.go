// Package zkconn manages the server connections of one github.com/go-zookeeper/zk session, and
// works around that library's defects.
//
//	d := zkconn.New(config)
//	conn, events, err := zk.Connect(servers, timeout, zk.WithDialer(d.Dial), zk.WithHostProvider(d))
//	…
//	d.Close(conn)
//
// It changes the library's behavior as follows:
//
//   - After an expiry, the library opens a new session and sends the old session's queued requests.
//     [Dialer.Kill] permanently ends all connections instead.
//   - The library waits forever for a server that hangs in the handshake. Here every read has a
//     deadline, short enough to leave time for another server.
//   - The library trusts any frame length. Here the handshake is validated first.
//   - The library resolves host names once, and sleeps for a second after each round of servers.
//     Here names are resolved on every dial, and the backoff is 20 to 250 ms. A client without a
//     session backs off for longer from overloaded servers.
//   - The library restores its watches after sending other requests, and so misses events. This
//     package tracks watches itself and restores them first.
//   - The library retries forever if the service has lost data that the session has seen. This
//     package checks whether the session still exists.
//   - The library blocks forever if the reply to an auth request is lost. This package
//     authenticates first and does not wait for the reply.
//   - The library can block forever when a write fails. Here writes always report success, and the
//     reader detects the broken connection.
//   - The library makes one system call per request and two per reply. Here concurrent requests and
//     replies are batched.
//   - The library passes each request, reply and event through six goroutines. A [Call] bypasses
//     the library: the caller writes to the socket, and the reader wakes the caller.
//
// mw's own server also supports awaits, which are calls that wait on the server until a condition
// holds; see [NewAwait]. Each new connection checks for this extension.
//
// The library only opens, pings and closes the session, and sends infrequent requests. Its reader
// goroutine also reads the replies to each [Call]. Calls are encoded and decoded with package
// zkserver/wire.
//
// A [Dialer] is shared by the library's goroutine and the session's goroutines. If the socket does
// not accept a write immediately, a temporary goroutine finishes the write.
package zkconn
