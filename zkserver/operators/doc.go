// Package operators implements the server's admin and monitoring interfaces. They match Apache
// ZooKeeper 3.8, so that existing monitoring works unchanged.
// This package is part of mw's implementation, and may change in any release.
//
//	four-letter words    text on the client port
//	AdminServer          JSON at /commands
//	Prometheus           text at /metrics
//	control socket       HTTP over a Unix socket, for the server's own user
//
// A server records server-wide metrics in [Stats] and per-connection metrics in a [Tally]. It
// implements [Source], which produces a [Report] on demand. Every interface in this package formats
// a Report:
//
//	words := operators.NewWords([]string{"srvr", "mntr"})
//	words.Answer(conn, "srvr", server, nil)
//	http, err := operators.Listen(operators.Config{Admin: ":8080"}, server, log, log)
//	…
//	http.Serve(ctx)
//
// # Metric names
//
// The "mntr" command, /commands/monitor and /metrics use the metric names of a standalone Apache
// ZooKeeper. The "mntr" command adds the prefix zk_. Many metrics describe processing stages that
// this server does not have, such as the commit processor. They are always 0, as on an idle Apache
// ZooKeeper. Metrics for work that this server performs but does not measure are omitted; see the
// unmeasured variable in mntr_metrics.go.
//
// # Differences from Apache ZooKeeper
//
//   - The version's date has the form MM/DD/YYYY HH:MM ZONE, which go-zookeeper's FLWSrvr can
//     parse.
//   - gtmk and stmk, which access the trace mask of Java's log, are rejected.
//   - dump groups sessions and connections by the second in which they expire, not by the tick.
//   - Latencies are measured in microseconds. mntr rounds them to milliseconds, and /metrics keeps
//     the fraction.
//   - /commands/system_properties is empty.
//   - initial_configuration returns the file exactly as the Source provides it, so the Source must
//     mask secrets.
//
// Goroutines run only during [Endpoints.Serve] and [ServeControl]. Each response requests only the
// parts of a Report that it needs.
package operators
