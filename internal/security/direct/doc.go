// Package direct provides encrypted connections between mw's own processes. They detect a dead
// process within milliseconds, long before its ZooKeeper session expires.
//
//	// In the monitored process:
//	l, err := direct.Listen(session.LocalAddr(), session.ServerAddr(), "")
//	…
//	defer l.Close()
//	l.SetInstance("w1-0a1b2c3d")
//	registration.Direct = l.Record()
//
//	// In the monitoring process; nil means that the instance is dead:
//	err := direct.AwaitDeath(ctx, registration.Direct, "w1-0a1b2c3d", report)
//
// # Failure detection
//
//	instance replies ──► its host closes the connection ──► its host refuses a reconnect: dead
//	    ▲                                                       │ any other result
//	    └───────────────────────────────────────────────────────┘
//
// Every process that belongs to the instance holds the listening socket. [Listener.File] passes it
// to the processes that run the instance's commands. While any holder is alive, the kernel accepts
// connections, even if no process serves them. When the last holder exits, the kernel resets those
// connections and refuses new ones. ECONNREFUSED therefore proves that all holders have exited and
// that their host is up.
//
// No other result is proof. An address that has never replied may belong to another host, a
// timeout may be a network failure, and a firewall can reset a connection and refuse the next one.
// In those cases only session expiry is conclusive.
//
// There is one exception. The record's Stack field identifies the network stack on which it was
// written, and within that stack an address is unambiguous. If a process on the same stack can bind
// the port, the instance is dead, even if it never replied. So if all processes on a machine are
// killed, a restarted process does not have to wait for their sessions to expire.
//
// # HTTP
//
// The same port serves HTTP to clients that have the record:
//
//	server.Serve(l.HTTP())
//
//	client := http.Client{Transport: direct.Transport(record, record.Addr)}
//
// # Protocol
//
//	TLS 1.3          the key is generated at start-up; the record has its fingerprint
//	client ► server  the record's secret, 32 characters
//	server ► client  the name of the current instance, and a newline
//
// The negotiated ALPN protocol determines what follows. With mw-direct/1, the connection stays idle
// until it is closed. With mw-http/1, it carries HTTP/1.1.
package direct
