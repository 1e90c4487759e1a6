// Package commands carries commands from the member that received them to the Raft log. The leader
// packs commands into a [Batch], which is the data of one log entry. A follower packs its commands
// into a [Frame] and forwards it to the leader, which merges them into its batches.
//
//	follower  Forwarder.Add -> frame -> leader, retransmitted until acknowledged
//	leader    frame -> Intake.Take -> Intake.Merge with local commands -> EncodeBatch
//	all       DecodeBatch, once the entry is committed
//
// Each member's commands stay in order, and a leader accepts each command at most once per term.
// After a leader change, the caller must forward lost commands to the new leader.
//
// The package does no I/O and reads no clock. Its types are not safe for concurrent use.
package commands
