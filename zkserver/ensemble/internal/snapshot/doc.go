// Package snapshot takes snapshots of the state machine, and transfers them to followers that need
// compacted log entries.
//
//	apply thread   Store.Applied  captures the state once the log has grown enough
//	snapshots      Store.Run      writes the file, then truncates the log at the second newest snapshot
//	Raft loop      Sender.Add     queues a transfer to a follower that needs compacted entries
//	sender         Sender.Run     sends the file on its own stream
//	transport      Store.Receive  writes the file on the follower
//
// A received snapshot is marked as such, because it may be ahead of the local log. Package ensemble
// then resets the log and restores the machine from the snapshot.
//
// # Resuming a transfer
//
// If the connection breaks, the receiver keeps the partial file. The sender resumes from that
// offset if it still has the same file, as verified by CRC, and the log entries after it. A large
// state therefore gets through an unreliable link. The partial file is lost when the receiver's
// process exits.
package snapshot
