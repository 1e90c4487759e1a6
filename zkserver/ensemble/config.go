package ensemble

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// Config says how to run a Node. The zero value of a field means its default.
type Config struct {
	// Dir is the data directory. It is created if necessary.
	Dir string

	// Machine is the state machine. It must be empty.
	Machine Machine

	// Members are the members of a new ensemble, this one included. All of them must be started
	// with the same list. Once there is an ensemble, its log says who the members are; the list
	// says where they are reached, unless a reconfiguration has changed that. When more than half
	// of the members are started with the same edited list, the members change to it: see package
	// membership. None means that this server is standalone.
	Members []Member

	// Number is the number of this member.
	Number int

	// Join says that there is an ensemble already. With an empty directory the member waits until
	// it is added, and never founds one.
	Join bool

	// Transport connects the members. The node runs it.
	Transport Transport

	// Hear gets the messages of [Node.Tell] from other members while this one is the leader of
	// term. It is called on the raft loop, so it must not block. It may keep b. If it returns
	// false the sender gets no answer. Default: all messages are answered.
	Hear func(from int, term uint64, b []byte) bool

	// Check returns an error for the data of a command that the machine cannot decode. The leader
	// calls it, on the raft loop, for commands that other members forward. A bad command stays in
	// its place, with empty data. Default: all are good.
	Check func(data []byte) error

	// GuestAt reports whether a server that is no member may be answered at the address that it
	// names. Default: always.
	GuestAt func(address string) bool

	// ListVersion gives the version that the machine has for the members that it was last told,
	// and keeps in its snapshots. Each other list gets another version. It is called after
	// Apply and Restore, by the same goroutine. Default: "", and edited lists change nothing.
	ListVersion func() string

	// Version is the latest version of commands and snapshots that the machine reads and writes.
	// It must know all earlier ones, too. The version that members write is [Node.Version]. If
	// that is later, Open or Run ends with ErrOutdated. Default: 1.
	Version uint8

	// RaiseTo is the version that this member, when it leads, makes all of them write as soon
	// as they speak it. Earlier programs cannot read the log from then on, so it should not be
	// later than what is needed. Default: Version.
	RaiseTo uint8

	// Log gets a line for each change of leader, each recovery and each problem.
	Log zerolog.Logger

	// SegmentBytes is the size of a segment of the log. Two are allocated in advance. Default:
	// 16 MiB.
	SegmentBytes int64

	// MaxCommandBytes is the size of the largest command, at most 65 MiB. Above 4 MiB the log
	// uses larger segments. Members may have different limits as long as the largest command
	// fits into a segment of each of them. Default: about 4 MiB.
	MaxCommandBytes int64

	// SnapshotBytes is how much log there is between snapshots, at most, and so how much a start
	// applies again. It is half the size of the last snapshot if that is more. Default: 64 MiB.
	SnapshotBytes int64

	// SnapshotEntries is how many batches there are between snapshots, at most. Default: 500,000.
	SnapshotEntries int64

	// BacklogBytes is how much may wait to be proposed before Propose blocks. Default: 16 MiB.
	BacklogBytes int

	// InlineBytes is the size below which a standalone server applies a batch before it writes
	// the next, unless the machine is in use. Other batches are applied by another thread meanwhile,
	// which is faster only if a processor is free for that. After a small batch the server may wait,
	// for up to 3 ms, for the next commands of the clients that it has answered. Default: 0, for none.
	InlineBytes int

	// FS is the file system. Default: the operating system's.
	FS wal.FS
}

// A Member is one of the servers of the ensemble.
type Member = membership.Member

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
	c.Version = cmp.Or(c.Version, membership.FirstVersion)
	c.RaiseTo = min(cmp.Or(c.RaiseTo, c.Version), c.Version)
	return c, nil
}

// logOptions keeps the groups of the log small, since a power cut may destroy the last one. With
// other members a group may be as large as a segment: their largest command must fit.
func (c Config) logOptions() wal.Options {
	o := wal.Options{
		Dir: c.Dir, FS: c.FS, SegmentBytes: c.SegmentBytes, MaxGroupBytes: c.groupBytes(),
		Identity: func() []byte { return c.newIdentity().Encode() },
	}
	if o.MaxGroupBytes > defaultGroup {
		o.SegmentBytes = max(cmp.Or(c.SegmentBytes, defaultSegment), o.MaxGroupBytes+overhead)
	}
	if c.Transport != nil {
		o.MaxGroupBytes = cmp.Or(o.SegmentBytes, defaultSegment) // the log takes off what it needs itself
	}
	return o
}

// groupBytes is the size of the largest group that this member proposes.
func (c Config) groupBytes() int64 { return max(defaultGroup, c.MaxCommandBytes+overhead) }

// maxCommand is the size of the largest command that this member proposes.
func (c Config) maxCommand(log *wal.Log) int {
	return int(min(log.MaxEntryBytes(), c.groupBytes()-overhead/2)) - commands.BatchOverhead - commands.CommandOverhead
}

const (
	defaultGroup   = 4 << 20
	defaultSegment = 16 << 20

	// overhead is more than a command, its batch and its group take besides the data, and than a
	// segment takes besides a group.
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
			return fmt.Errorf("ensemble: member %d: a number is from 0 to %d", number, membership.MaxNumber)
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

// has reports whether a number is on the list.
func (c Config) has(number int) bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.Number == number })
}

// numbers gives the numbers of the members, sorted.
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

// checkIdentity checks that the data directory is this member's.
func (c Config) checkIdentity(id membership.Identity) error {
	switch alone := id.Directory == 0; {
	case !alone && len(c.Members) == 0:
		return &directoryError{ErrMemberDirectory, fmt.Sprintf("ensemble: data directory %s is that of member %d of an ensemble, but no other members are configured", c.Dir, id.Number)}
	case !alone && id.Number != c.Number:
		return &directoryError{ErrOtherMember, fmt.Sprintf("ensemble: data directory %s is that of member %d, not of member %d", c.Dir, id.Number, c.Number)}
	}
	return nil
}

// A directoryError is an error in words of its own.
type directoryError struct {
	is   error
	text string
}

func (e *directoryError) Error() string { return e.text }
func (e *directoryError) Unwrap() error { return e.is }

// address gives the address at which the list has this member.
func (c Config) address() string {
	for _, m := range c.Members {
		if m.Number == c.Number {
			return m.Address
		}
	}
	return ""
}
