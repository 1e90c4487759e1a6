// Package difftest implements differential testing against Apache ZooKeeper 3.9. It sends the same
// random requests to both servers and compares all their responses.
// This package is part of mw's implementation, and may change in any release.
//
//	s := difftest.Generate(difftest.Plain, seed, 100)
//	theirs, err := difftest.Run(apache.Addr(), root, s)
//	ours, err := difftest.Run(server.Addr(), root, s)
//	if m := difftest.Compare(s, theirs, ours); m != nil { … }
//
// # Streams
//
// In a [Stream], four clients open, drop and resume sessions, and send requests singly or
// pipelined. Almost all requests target about a dozen znodes, so most of them succeed. One request
// in 25 is corrupted. Paths, ACLs, modes, versions and multi operations occasionally take values
// that no real client sends. Only one client acts at a time, because concurrent requests have no
// single correct result.
//
// # What is compared
//
// Every frame on every connection is compared, in order. That covers each reply's code, zxid and
// fields, the events between replies, and the point at which the connection closes. After all
// sessions are closed, the data, ACL and stat of every remaining znode are compared too.
//
// Values that differ between servers are normalized first:
//
//   - Zxids are relative to the start of the run. Every write, even a failed write, must therefore
//     consume as many zxids as in Apache ZooKeeper.
//   - Session IDs are replaced by names, in order of creation.
//   - Timestamps must fall within the run, and equal zxids must have equal timestamps.
//   - Unordered lists, such as children, are sorted.
//
// Each run works under its own root path, so one server can serve all seeds. For the few shared
// znodes (the root, /zookeeper and its children), only the change since the start of the run is
// compared.
//
// A [Profile] selects the server configuration that a stream targets: default settings, enforced
// quotas with a superuser, or TLS with client certificates. [Differences] lists what is not
// compared, and why.
//
// # Running and replaying
//
//	make interop                                            20,000 requests
//	MW_INTEROP=1 go test ./zkserver/difftest -v -run Interop \
//		-diff.seeds 2000 -diff.requests 200000 -timeout 1h  a long run
//	… -diff.follower 1                                      also run every seed on a follower
//	… -diff.guarded 1 -diff.secure 1                        also with enforced quotas, and over TLS
//	… -diff.seed 42 -diff.seeds 1 -diff.requests 100        one seed
//
// A mismatch is printed with its seed and a minimized stream that reproduces it.
package difftest
