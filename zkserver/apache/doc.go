// Package apache reads and writes the data directory of Apache ZooKeeper 3.x, to migrate a tree to
// mw and back. This package is part of mw's implementation, and may change in any release.
//
//	state, err := apache.Read("/var/lib/zookeeper", "")   // newest snapshot, then the log
//	for _, z := range state.Znodes { … }
//	file, err := apache.Write("/var/lib/zookeeper", state)
//
// The Apache server may be running. Read then returns its newest snapshot plus the part of the log
// that is on disk. Read never modifies the directory.
//
// # Files
//
// Snapshots and logs are in the subdirectory version-2. Each is named after a zxid in hexadecimal,
// without leading zeros. They consist of jute records, as on the wire (see package wire). Integers
// are big-endian. A buffer or string has an int32 length prefix, which is −1 for null, and a vector
// has an int32 count.
//
// snapshot.Z is a fuzzy snapshot that started at zxid Z. The server kept applying transactions
// while writing it, so it may include parts of later transactions, which the log repeats. It may be
// compressed, with the suffix .gz or .snappy. Snappy is not supported.
//
//	"ZKSN" | int32 version = 2 | int64 database id
//	int32 count | count × (int64 session, int32 timeout in ms)
//	int32 count | count × (int64 number, vector of ACL)
//	per znode:  string path | buffer data | int64 ACL number
//	            int64 czxid mzxid ctime mtime
//	            int32 version cversion aversion | int64 owner pzxid
//	string "/"                                     the end of the znodes
//	int64 Adler-32 of all bytes before | string "/"
//	since 3.6:  int64 zxid | int32 version | int64 digest, and the sum again
//
// The root's path is "". The stored cversion counts only child creates; the value that clients see
// is derived from it and the number of children. ACL number −1 means world:anyone:cdrwa. owner is
// the session for an ephemeral znode, −2⁶³ for a container, and 0xff00 followed by 48 bits of
// milliseconds for a TTL znode. ZooKeeper 3.5.3 stored a TTL as −2⁶³ plus the milliseconds.
//
// log.Z holds the transactions from Z on, followed by zeros up to its preallocated size:
//
//	"ZKLG" | int32 version = 2 | int64 database id
//	per transaction:  int64 Adler-32 of the record | buffer record | "B"
//	record:           int64 session | int32 cxid | int64 zxid | int64 time
//	                  int32 type | the type's record | since 3.6 a digest
//
// # Validation
//
// Snapshots without any log are rejected, because the log must be in another directory. If a
// snapshot's checksum is wrong, the previous snapshot is used, provided that the log reaches the
// zxid of the corrupt snapshot.
//
// The log must continue from the snapshot. A wrong checksum, or a gap within an epoch, is an error
// that names the file. A log file may end in the middle of a transaction. That transaction was
// never acknowledged, and the server continued in a new file. If more data follows such a break, or
// follows a run of zeros, it is skipped with a warning.
//
// A znode that was created while the snapshot was being written may refer to an ACL number that the
// snapshot lacks. The ACL is then taken from the znode's create transaction in the log.
package apache
