package ensemble

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// Config configures a Node. The zero value of a field selects its default.
type Config struct {
	// Dir is the data directory. It is created if necessary.
	Dir string

	// Machine is the state machine. It must be empty.
	Machine Machine

	// Members lists the members of a new ensemble, including this member. All members must start
	// with the same list. Once the ensemble exists, its log defines the membership. The list then
	// only provides the members' addresses, unless a reconfiguration has changed them. If a
	// majority of the members restart with the same edited list, the ensemble adopts that list: see
	// package membership. An empty list makes the server standalone.
	Members []Member

	// Number is this server's member number.
	Number int

	// Join indicates that the ensemble already exists. A member with an empty directory then waits
	// to be added, and never founds an ensemble.
	Join bool

	// Predecessor describes what Apache ZooKeeper has left on a member that has not joined an ensemble yet.
	Predecessor Predecessor

	// BaseZxid is the zxid of the state that [Seed] stores. Open ignores it.
	BaseZxid int64

	// Transport connects the members. The node runs it.
	Transport Transport

	// Hear is the callback for messages that other members send with [Node.Tell]. It is called only
	// on the leader, with the leader's current term. It runs on the Raft loop and must not block.
	// It may retain b. If it returns false, the message is not acknowledged. Default: all messages
	// are acknowledged.
	Hear func(from int, term uint64, b []byte) bool

	// Check validates a command's data, and returns an error if the machine cannot decode it. The
	// leader calls Check on the Raft loop for forwarded commands. An invalid command is still
	// logged in its place, but with empty data. Default: all commands are valid.
	Check func(data []byte) error

	// GuestAt reports whether the node may send replies to the address that a non-member
	// advertises. Default: every address is allowed.
	GuestAt func(address string) bool

	// ListVersion returns the version that the machine has assigned to its current member list. The
	// machine gives each new list a new version, and stores the version in its snapshots. The apply
	// goroutine calls ListVersion after Machine.Apply and Machine.Restore. Default: "", which makes
	// the node ignore edits to the configured member list.
	ListVersion func() string

	// Version is the latest format version of commands and snapshots that the machine supports. The
	// machine must also support all earlier versions. If the ensemble's version, [Node.Version], is
	// higher, Open or Run returns ErrOutdated. Default: 1.
	Version uint8

	// RaiseTo is the format version to which this member upgrades the ensemble when it is the
	// leader and all members support that version. Older programs cannot read the log after an
	// upgrade, so RaiseTo should be no higher than necessary. Default: the Version field.
	RaiseTo uint8

	// StepVersion is the format version from which [Batch].Time follows a clock that was set back by more
	// than five seconds. The leader upgrades the ensemble to that version when it first needs it. All
	// members that support the version must use the same value. Default: the time never decreases.
	StepVersion uint8

	// Now returns the wall-clock time for new batches. Default: [time.Now].
	Now func() time.Time

	// Log receives leader changes, recoveries and problems.
	Log zerolog.Logger

	// SegmentBytes is the size of a log segment. Two segments are preallocated. Default: 16 MiB.
	SegmentBytes int64

	// MaxCommandBytes is the size of the largest command, at most 65 MiB. Above 4 MiB, the log uses
	// larger segments. Members may have different limits, as long as the largest command fits into
	// a log segment on every member. Default: about 4 MiB.
	MaxCommandBytes int64

	// SnapshotBytes is the maximum log growth between snapshots, which bounds the replay at
	// start-up. The effective limit is at least half the size of the last snapshot. Default: 64
	// MiB.
	SnapshotBytes int64

	// SnapshotEntries is the maximum number of batches between snapshots. Default: 500,000.
	SnapshotEntries int64

	// BacklogBytes is the total size of waiting commands at which Propose blocks. Default: 16 MiB.
	BacklogBytes int

	// InlineBytes is the size below which a standalone server treats a batch as small. The
	// goroutine that writes a small batch also applies it before writing the next batch, unless the
	// machine is busy. Another goroutine applies larger batches concurrently, which is only faster
	// if a CPU is free. After a small batch, the server may also wait up to 3 ms for more commands
	// (the group commit delay). Default: 0, which disables both inline applying and the delay.
	InlineBytes int

	// MemoryLimit is the memory that this member may use: see [Node.MemoryLimits]. A small limit also reduces the
	// entries in flight. Default: unknown.
	MemoryLimit int64

	// FS is the file system. Default: the operating system's.
	FS wal.FS
}

// A Member is one of the servers of the ensemble.
type Member = membership.Member

// A Predecessor describes what Apache ZooKeeper has left on a member.
type Predecessor = membership.Predecessor

func (c Config) withDefaults() (Config, error) {
	if c.Machine == nil {
		return c, errors.New("ensemble: no machine")
	}
	if c.Dir == "" {
		return c, errors.New("ensemble: no data directory")
	}
	if err := c.checkMembers(); err != nil {
		return c, err
	}
	c.FS = cmp.Or(c.FS, wal.OS)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, 64<<20)
	c.SnapshotEntries = cmp.Or(c.SnapshotEntries, 500_000)
	c.BacklogBytes = cmp.Or(c.BacklogBytes, 16<<20)
	if c.ListVersion == nil {
		c.ListVersion = func() string { return "" }
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Version = cmp.Or(c.Version, membership.FirstVersion)
	if c.StepVersion > c.Version {
		c.StepVersion = 0
	}
	c.RaiseTo = min(cmp.Or(c.RaiseTo, c.Version), c.Version)
	return c, nil
}

// logOptions returns the options for the write-ahead log. A standalone server keeps write groups
// small, because a power cut may destroy the last group. In an ensemble, a write group may be as
// large as a segment, so that it can hold the largest command of any other member.
func (c Config) logOptions() wal.Options {
	o := wal.Options{
		Dir: c.Dir, FS: c.FS, SegmentBytes: c.SegmentBytes, MaxGroupBytes: c.groupBytes(),
		Identity: func() []byte { return c.newIdentity().Encode() },
	}
	if o.MaxGroupBytes > defaultGroup {
		o.SegmentBytes = max(cmp.Or(c.SegmentBytes, defaultSegment), o.MaxGroupBytes+overhead)
	}
	if c.Transport != nil {
		o.MaxGroupBytes = cmp.Or(o.SegmentBytes, defaultSegment) // the log subtracts its own overhead
	}
	return o
}

// groupBytes returns the size of the largest write group that this member's own proposals need.
func (c Config) groupBytes() int64 { return max(defaultGroup, c.MaxCommandBytes+overhead) }

// maxCommand is the size of the largest command that this member proposes.
func (c Config) maxCommand(log *wal.Log) int {
	return int(min(log.MaxEntryBytes(), c.groupBytes()-overhead/2)) - commands.BatchOverhead - commands.CommandOverhead
}

const (
	defaultGroup   = 4 << 20
	defaultSegment = 16 << 20

	// overhead is an upper bound on the framing bytes around a command's data, from the command
	// itself, its batch and its write group. It is also an upper bound on the bytes that a segment
	// needs in addition to a write group.
	overhead = 16 << 10
)

func (c Config) checkMembers() error {
	if len(c.Members) == 0 {
		return nil
	}
	if c.Transport == nil {
		return errors.New("ensemble: members without a transport")
	}
	numbers := c.numbers()
	for i, number := range numbers {
		if number < 0 || number > membership.MaxNumber {
			return fmt.Errorf("ensemble: member %d: the number must be between 0 and %d", number, membership.MaxNumber)
		}
		if i > 0 && numbers[i-1] == number {
			return fmt.Errorf("ensemble: member %d is listed twice", number)
		}
	}
	if !c.has(c.Number) {
		return fmt.Errorf("ensemble: this is member %d, which is not one of the members %v", c.Number, numbers)
	}
	return nil
}

// has reports whether the member list contains the number.
func (c Config) has(number int) bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.Number == number })
}

// numbers returns the sorted member numbers.
func (c Config) numbers() []int {
	var numbers []int
	for _, m := range c.Members {
		numbers = append(numbers, m.Number)
	}
	slices.Sort(numbers)
	return numbers
}

func (c Config) newIdentity() membership.Identity {
	if len(c.Members) == 0 {
		return membership.NewStandalone()
	}
	return membership.NewMember(c.Number)
}

// checkIdentity checks that the data directory belongs to this member.
func (c Config) checkIdentity(id membership.Identity) error {
	switch alone := id.Directory == 0; {
	case !alone && len(c.Members) == 0:
		return &directoryError{ErrMemberDirectory, fmt.Sprintf("ensemble: data directory %s belongs to member %d of an ensemble, but no other members are configured", c.Dir, id.Number)}
	case !alone && id.Number != c.Number:
		return &directoryError{ErrOtherMember, fmt.Sprintf("ensemble: data directory %s belongs to member %d, not to member %d", c.Dir, id.Number, c.Number)}
	}
	return nil
}

// A directoryError wraps a sentinel error and replaces its text.
type directoryError struct {
	is   error
	text string
}

func (e *directoryError) Error() string { return e.text }
func (e *directoryError) Unwrap() error { return e.is }

// address returns this member's configured address.
func (c Config) address() string {
	for _, m := range c.Members {
		if m.Number == c.Number {
			return m.Address
		}
	}
	return ""
}
