package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// A Predecessor describes what Apache ZooKeeper has left on a server. It has no effect on a server that has data
// of its own.
//
// A server with Apache ZooKeeper's data announces it with FrameUnimported instead of FrameHello. The servers that
// receive this frame found no ensemble. The server joins only an ensemble whose [Identity].BaseZxid includes its
// transactions. Every acknowledged write is on a majority of the voters, and a server with imported data waits for a
// majority. An import that lacks such a write therefore never serves clients, unless a voter has lost its data.
type Predecessor struct {
	HasData bool
	Zxid    int64 // the end of the history in that data

	// NoEmptyTree keeps the server from founding an ensemble, and from counting toward the founder's majority.
	NoEmptyTree bool
}

// These errors mean that Apache ZooKeeper's data on some member has transactions that the ensemble would lose.
var (
	// ErrOutdatedImport stops a server with imported or restored data, before that server starts the ensemble.
	ErrOutdatedImport = errors.New("ensemble: this member's data is outdated")

	// ErrNotImported stops the server with the newer transactions, if the ensemble already exists.
	ErrNotImported = errors.New("ensemble: the running ensemble may lack Apache ZooKeeper's data")
)

// Waiting returns the reason why the server's [Predecessor] or another server's data prevents a new ensemble, with
// the remedy. It returns "" if there is no such reason, or if a server with data is up.
func (b *Bootstrap) Waiting() string {
	const forImport = `waiting for the member with the imported data; if there is none, stop mw on ZooKeeper's last leader, and run "mw server import --config zoo.cfg" there`
	switch {
	case b.HasData || b.Joined || b.ticks < b.dataUntil:
		return ""
	case b.Predecessor.HasData:
		return "this member has Apache ZooKeeper's data: " + forImport
	case len(b.withData) > 0:
		n := slices.Min(slices.Collect(maps.Keys(b.withData)))
		if b.withData[n] == FrameHasData {
			return fmt.Sprintf("member %d has data, but is unreachable: start it again; to found an empty ensemble instead, restart the other members", n)
		}
		return fmt.Sprintf("member %d has Apache ZooKeeper's data: %s", n, forImport)
	case b.Predecessor.NoEmptyTree:
		return `db.autocreate is false: waiting for a member with data; to found an empty ensemble, create the file "initialize" in dataDir on every member, and restart them`
	}
	return ""
}

// handleUnimported compares this server's data with another server's Apache ZooKeeper data, which ends at zxid.
func (b *Bootstrap) handleUnimported(from int, directory uint64, zxid int64) {
	if zxid > b.ID.BaseZxid {
		b.Err = fmt.Errorf("%w: member %d has transactions of Apache ZooKeeper up to zxid %#x, but %s", ErrOutdatedImport, from, zxid, describeBase(b.ID.BaseZxid))
		return
	}
	b.handleHello(from, directory, b.hash)
}

// handleLacks handles the refusal of an ensemble that started at the zxid base.
func (b *Bootstrap) handleLacks(base int64) {
	if b.Predecessor.HasData {
		b.Err = fmt.Errorf("%w: this member has transactions up to zxid %#x, but %s", ErrNotImported, b.Predecessor.Zxid, describeBase(base))
	}
}

func describeBase(zxid int64) string {
	if zxid == 0 {
		return "no import is recorded: the data began with an empty tree, or under a release before 1.7.0"
	}
	return fmt.Sprintf("the import or restore ends at zxid %#x", zxid)
}

// Refusal returns the reply to a FrameUnimported whose sender must not join the ensemble. It returns nil if the frame
// counts as a hello.
func (id Identity) Refusal(frame []byte) []byte {
	if len(frame) != GreetingBytes || int64(binary.BigEndian.Uint64(frame[9:])) <= id.BaseZxid {
		return nil
	}
	return AppendGreeting(FrameLacks, binary.BigEndian.Uint64(frame[1:]), uint64(id.BaseZxid))
}
