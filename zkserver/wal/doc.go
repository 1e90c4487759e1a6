// Package wal stores a member's write-ahead log and snapshots on disk.
// This package is part of mw's implementation, and may change in any release.
//
//	log, err := wal.Open(wal.Options{Dir: dir})
//	…
//	err = log.Append(hardState, entries) // returns once they are durable
//	entries, err := log.Entries(lo, hi, 1<<20)
//	w, err := log.CreateSnapshot(id, meta) // write, then w.Commit()
//	err = log.Truncate(id.Index, id.Term)  // drop the entries that the snapshot covers
//
// The log stores Raft's entries and hard state, but does not depend on a Raft library.
//
// # Guarantees
//
// Once Append has returned nil, its entries survive any crash. Recovery returns a prefix of the
// appended data that includes every successful Append. If it cannot, [Open] fails and reports the
// file and offset. An overwritten entry never reappears.
//
// After a failed write or sync, the log rejects all further writes with [ErrFailed]. The kernel may
// mark lost pages as clean after a failed fsync, so a successful retry would prove nothing. A full
// disk ([ErrDiskFull]) is not fatal, because a segment's space is allocated before any data is
// written to it.
//
// # Files
//
//	LOCK                                    locked with flock(2) while the log is open
//	IDENTITY                                text: format, log ID, the caller's lines, checksum
//	WATERMARK                               sequence number of a group that the log must contain
//	LIST                                    the caller's data; see [Log.SetList]
//	0000000000000001.log                    segments, numbered consecutively in hex
//	0000000000000005.spare                  a future segment, zero-filled or recycled
//	00000000000004d2-0000000000000007.snap  a snapshot: index and term of its last entry
//	<any of these>.tmp                      incomplete; removed by Open
//	<snapshot>.snap.bad                     a snapshot that could not be read
//
// Open rejects a directory that has other files but no IDENTITY. Otherwise, other files are
// ignored.
//
// Integers are big-endian. CRC is CRC-32C.
//
// # Segment
//
// A segment has a fixed size, and is allocated and zero-filled before use. Its first sector is the
// header:
//
//	 0  magic "mwlog\r\n\0"
//	 8  u32 CRC of bytes 12 to 103
//	12  u32 format = 1
//	16  u64 log ID                   as in IDENTITY
//	24  u64 segment number           as in the file name
//	32  u64 file size
//	40  u64 sequence number of the first group
//	48  u64 index, 56 u64 term       of the entry before the first
//	64  u64 term, 72 u64 vote, 80 u64 commit: the hard state so far
//	88  u64 seed                     random, new for each use of the file
//	96  u64 1 if the file is recycled, else 0
//
// Record groups ("groups" below) follow the header. Each Append writes one group, with one
// synchronous write:
//
//	 0  u32 magic "mwg1"
//	 4  u32 CRC of the rest without padding, initialized with the low half of the seed
//	 8  u64 sequence number: one more than the previous group's
//	16  u32 length of the records in bytes
//	20  u32 high half of the seed
//	24  records, then zeros up to a multiple of 512
//
// The padding ensures that an append never writes to a sector that holds synced data. The record
// formats are:
//
//	u8 1 | u8 type | u64 index | u64 term | u32 length | data    an entry
//	u8 2 | u64 term | u64 vote | u64 commit                      the hard state
//	u8 3 | u64 index | u64 term                                  reset: drop all entries, continue after index
//
// In a recycled segment, old content follows the new groups until it is overwritten. A client could
// have chosen that content to look like a group. But a group is valid only with the segment's seed,
// which clients never see.
//
// A new segment gets its final name only after its header is durable. Its first group is written
// only after all groups of the previous segment are durable.
//
// # Recovery
//
// Recovery reads all segments and groups in order. An entry whose index already exists replaces
// that entry and removes all later entries. Damage is handled as follows:
//
//	a bad header, a missing segment, a file of the wrong size       Open fails
//	a bad group before the last segment                             Open fails
//	a bad group, followed anywhere by a later valid group           Open fails
//	more than one group's worth of garbage in a fresh segment       Open fails
//	the log ends before the group in WATERMARK                      Open fails
//	the log ends before the hard state's commit index               Open fails
//	any other bad group                                             torn tail: the log is truncated there
//
// A torn tail is a group whose sync never returned, so it was never acknowledged. Garbage is any
// data other than zeros. The garbage from a torn write is never larger than the maximum size of a
// group. In a recycled segment, any amount of garbage is normal.
//
// WATERMARK is one sector: u32 magic "mww1", u32 CRC, u64 sequence number of a synced group, and u8
// 1 if that group is the last and the log was closed cleanly. The file is written every second
// without a sync, and with a sync by Open and Close. Without this file, a log would look complete
// even if its last sectors were lost and now contain zeros.
//
// After an unclean shutdown, recovery replaces the last segment with a synced copy before anything
// is appended. The copy is needed because, if the process exited after a failed sync, the recovered
// data may exist only in the page cache. On a full disk, the segment is rewritten in place instead.
//
// [OpenReadOnly] applies the same rules but writes nothing. It neither truncates a torn tail nor
// copies the segment. Unless the log was closed cleanly, a power failure may therefore still
// destroy data that it has returned.
//
// # Snapshot
//
//	 0  magic "mwsnap\r\n"
//	 8  u32 CRC of bytes 12 to the end of the metadata
//	12  u32 format = 1
//	16  u64 log ID
//	24  u64 index, 32 u64 term    as in the file name
//	40  u64 length of the metadata, then the metadata
//
// Sections follow the header. A section is a u32 length (1 to 262144), a u32 CRC, and the data. The
// CRC covers the u32 section number, the u32 length and the data. The last section has length 0,
// and its data is the u64 sum of all lengths.
//
// The file is written as .tmp, synced and renamed, and then the directory is synced. Finally, all
// but the newest three snapshots are removed.
//
// # Goroutines
//
// The package starts no goroutines. One goroutine calls Append, Reset and Mark. Another should wait
// on [Log.Wanted] and call [Log.Prepare]. Only one snapshot may be written at a time.
package wal
