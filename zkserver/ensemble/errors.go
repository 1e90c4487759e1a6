package ensemble

import (
	"errors"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/diskhang"
	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// These errors stop a Node.
var (
	// ErrDisk means that a write or sync failed. The process must exit, because the disk's content
	// is unknown until the next start recovers the log.
	ErrDisk = diskhang.ErrDisk

	// ErrHangs means that one of the node's goroutines did not exit. The process must exit, as
	// after ErrDisk.
	ErrHangs = diskhang.ErrHangs

	// ErrOutdated means that this program does not support the ensemble's format version.
	ErrOutdated = errors.New("ensemble: this program is too old")

	// ErrSecondEnsemble means that a non-empty data directory would form a second ensemble,
	// separate from the other members' ensemble (split brain).
	ErrSecondEnsemble = membership.ErrSecond

	// ErrOutdatedImport means that another member has newer data of Apache ZooKeeper than this member has imported.
	ErrOutdatedImport = membership.ErrOutdatedImport

	// ErrNotImported means that this member has data of Apache ZooKeeper that the running ensemble lacks.
	ErrNotImported = membership.ErrNotImported

	// ErrStaleDirectory means that a data directory is unusable: the member has lost entries that
	// it acknowledged, or has applied entries that the ensemble does not have. The node stores a
	// stale mark in the directory, because a later start might not detect the problem again.
	ErrStaleDirectory = errors.New("ensemble: stale and must not be used again")

	// ErrMemberDirectory means that a server without a member list was given an ensemble member's
	// data directory.
	ErrMemberDirectory = errors.New("ensemble: data directory belongs to a member")

	// ErrOtherMember means that the data directory belongs to a member with a different number.
	ErrOtherMember = errors.New("ensemble: data directory belongs to another member")

	// ErrStopped means that Run has returned or Close was called.
	ErrStopped = errors.New("ensemble: stopped")
)

// These errors are results of [Batch.Reconfigure].
var (
	// ErrReconfiguring means that another membership change is in progress.
	ErrReconfiguring = membership.ErrReconfiguring

	// ErrNoQuorum means that too few of the new voters are up, or that a new server did not catch
	// up in time. The membership is unchanged.
	ErrNoQuorum = membership.ErrNoQuorum

	// ErrMembers means that a member list is invalid.
	ErrMembers = membership.ErrMembers

	// ErrAlone means that the server is standalone and cannot be reconfigured.
	ErrAlone = membership.ErrAlone
)

// These errors reject a single proposal. The command is not queued.
var (
	// ErrDiskFull means that the log cannot grow on this member, on the leader, or on a quorum. The
	// condition clears when space is freed or the leader changes.
	ErrDiskFull = errors.New("ensemble: disk full")

	// ErrForgotten means that [Node.Origin] has changed. The machine was restored from another
	// member's snapshot, so the outcome of earlier commands is unknown.
	ErrForgotten = errors.New("ensemble: the outcome of earlier commands is unknown")

	// ErrVersion means that some members do not support the command's version yet.
	ErrVersion = errors.New("ensemble: not all members support this version")

	// ErrTooLarge means that a command exceeds the log's size limit.
	ErrTooLarge = errors.New("ensemble: command too large")
)
