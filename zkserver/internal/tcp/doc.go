// Package tcp implements [ensemble.Transport] over TCP, or over connections that the caller
// supplies, such as TLS.
//
//	t, err := tcp.New(tcp.Config{Number: 1, Members: members, Listener: l})
//	n, err := ensemble.Open(ensemble.Config{Number: 1, Members: members, Transport: t, …})
//	err = n.Run(ctx) // also runs t
//
// # Connections
//
// The sending member dials, and resolves the host name on every attempt. It keeps two connections
// to each peer: one for Raft messages, and one for frames, which are the ensemble's other messages.
// It opens another for each snapshot transfer. This avoids head-of-line blocking between the
// streams. A connection starts with this handshake, in which integers are big-endian:
//
//	dialer    "mwpeer\r\n" | u8 lowest and u8 highest supported version | u8 stream
//	          u32 from | u32 to | u64 cluster | u64 directory | u64 member | u64 joined | u16 length | address | u32 CRC
//	acceptor  "mwpeer\r\n" | u8 0, 1 if refused, 2 if removed | u8 version | u16 length | reason | u32 CRC
//
// The fields "cluster", "directory", "member", "joined" and "address" are the dialer's
// [ensemble.Credentials]. If the dialer is accepted, it sends a random ID that identifies its
// process:
//
//	dialer    u64 process ID | u32 CRC
//	acceptor  u8 0, 1 if refused | u16 length | reason | u32 CRC
//
// The dialer then sends records: u32 length | u32 CRC | payload. On a persistent connection, both
// sides send a keepalive every two seconds. The dialer's keepalive is an empty record, and the
// acceptor's is u8 0xff. A connection is closed after ten seconds without data, because a host that
// loses power does not close its connections.
//
// The caller of SendRaft or SendFrame writes a small record itself if the connection is idle and
// does not use TLS. That write never blocks. The stream's goroutine writes everything else.
//
// In a snapshot transfer, the acceptor first reports how much it has already received in an
// earlier, interrupted transfer. It then acknowledges each record. It sends the result after the
// final, empty record, or earlier on failure:
//
//	u64 index | u64 term | u64 bytes of the state | u32 their CRC | u32 CRC
//	u8 0xff                                 after each record
//	u8 0, or 1 if refused | u16 length | reason | u32 CRC
//
// Each CRC is the CRC-32C of the preceding bytes of the message, except that a record's CRC covers
// its payload. A corrupt or malformed record closes the connection.
//
// # Versions
//
// The acceptor picks the newest protocol version that both sides support. The current version is 4,
// the same as in release 0.1.0. Frames and messages of unknown kinds are dropped without closing
// the connection.
//
// # Snapshots
//
// One record is in flight at a time. Its size ranges from 16 KiB to 4 MiB. The size grows while
// round trips are about as fast as the fastest round trip, and shrinks when they take 50 ms longer.
// This keeps heartbeats from queuing behind a snapshot on a slow or busy link. See also package
// snapshot.
//
// # Members
//
// The ensemble sets the list of peers. After a membership change, connections whose credentials
// have become invalid are closed. A removed member therefore dials again and receives the removal
// notice in the handshake.
//
// # Limits
//
//   - Each send queue is limited in bytes, and is dropped while there is no connection. The
//     ensemble retransmits.
//   - After a frame is dropped, the connection is closed, which triggers a retransmission.
//   - Handshakes time out after a few seconds, and only a few run concurrently.
//   - A new connection for a member's stream replaces the previous connection.
//   - A record is at most 66 MiB.
//   - A read or write that makes no progress for ten seconds closes the connection.
//
// # Trust
//
// A member is identified by its number, its ensemble ID and its data directory ID: see
// [ensemble.Receiver]. These keep out misconfigured servers. To keep out attackers, Config.Dial and
// Config.Listener must use TLS, and Config.Check must verify the certificate against the member's
// address.
//
// A copy of a data directory looks like the same member. If some members reached the copy and
// others the original, both could vote in the same term, and acknowledged writes could be lost. A
// member therefore accepts only one process per directory. It accepts a second process only after
// the first process has closed its connections or been idle for five seconds. Each member decides
// this locally, so the check does not help if two groups of members each reach only one of the
// processes.
package tcp
