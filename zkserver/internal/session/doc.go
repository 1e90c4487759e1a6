// Package session tracks client sessions and, separately, their liveness.
//
// A [Table] is replicated state: which sessions exist, their timeouts, and how often each has
// reconnected. It changes only when replicated commands are applied, and it is part of every
// snapshot.
//
//	t := session.NewTable(secret)
//	t.Create(id, 5*time.Second)
//	s, ok := t.Attach(id, 10*time.Second) // the client reconnected
//	t.Remove(id)
//
// [Liveness] is local to one member and is not replicated. It records when each client was last
// active. A new leader gives every session its full timeout, because it lacks the old leader's
// records.
//
//	l := session.NewLiveness()
//	l.Lead(term, t, now)
//	l.Report(term, report, now) // from a follower
//	term, expired := l.Expire(now, t, lastHeard) // propose to close them
//
// A Liveness keeps the deadlines in a [Tracker]. The package reads no clock and starts no
// goroutines. Liveness is the only type that is safe for concurrent use.
//
// # Passwords
//
// A reconnecting client proves ownership of its session with a password. Passwords are not stored.
// A password is the first 16 bytes of the HMAC-SHA256 of the session ID (8 bytes, big-endian),
// keyed with the ensemble's secret from the table. Compare passwords in constant time.
//
// # Reports
//
// A follower periodically reports its active sessions to the leader:
//
//	version 1B = 1 | for each session: id 8B | uvarint ms since its last activity
//
// A report may be lost, and the next report then repeats its content. Integers are big-endian.
//
// # Snapshots
//
// [Table.Append] writes this format, with big-endian integers:
//
//	"mw sess" | version 1B = 1 | secret length 4B | secret | sessions 8B
//	per session, by id:  id 8B | timeout in ns 8B | attach 4B
//	crc 4B: CRC-32C of all preceding bytes
package session
