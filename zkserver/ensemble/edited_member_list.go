package ensemble

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// A fileList is the member list from this member's configuration file. While membership.FileList
// considers the list edited, the member reports it to the leader:
//
//	u8 frameList | membership.EditedList
type fileList struct {
	membership.FileList               // only the compareLists goroutine uses this field and the next two
	stored              string        // the AgreedVersion stored in the data directory
	full                bool          // the last attempt to store AgreedVersion hit a full disk
	compared            chan struct{} // closed after the first comparison
	edited              atomic.Pointer[membership.EditedList]
}

const (
	compareEvery = 500 * time.Millisecond
	listTicks    = 50 // interval between reports to the leader
)

// compareLists periodically compares the configured list with the current members, until ctx is
// done or the disk fails. It first waits until the node is ready, because log replay passes through
// outdated memberships.
func (n *Node) compareLists(ctx context.Context) error {
	if len(n.cfg.Members) == 0 || n.cfg.Join { // a joining server's list may be incomplete
		close(n.list.compared)
		return nil
	}
	select {
	case <-ctx.Done():
		return nil
	case <-n.ready:
	}
	err := n.compareList()
	close(n.list.compared)
	t := async.NewAlignedTicker(compareEvery)
	defer t.Stop()
	for err == nil {
		select {
		case <-ctx.Done():
			return n.compareList() // compare one last time, because the next start may use a different list
		case <-t.C:
			err = n.compareList()
		}
	}
	return err
}

func (n *Node) compareList() error {
	l, m := &n.list, n.roster.get()
	l.Compare(m)
	var edited *membership.EditedList
	if l.New {
		edited = &membership.EditedList{Replaces: l.AgreedVersion, Members: l.Members}
	}
	l.edited.Store(edited)
	return n.storeAgreedVersion()
}

// storeAgreedVersion writes AgreedVersion to the data directory if it has changed. A full disk is
// not an error, because the next comparison retries.
func (n *Node) storeAgreedVersion() error {
	l := &n.list
	if l.AgreedVersion == l.stored {
		return nil
	}
	err := n.wal.SetList([]byte(l.AgreedVersion))
	full := errors.Is(err, wal.ErrDiskFull)
	if full && !l.full {
		n.cfg.Log.Warn().Err(err).Msg("disk full, the configured member list will be recorded when there is space")
	}
	if l.full = full; full {
		return nil
	}
	if err == nil {
		l.stored = l.AgreedVersion
	}
	return err
}

// ListIsNew reports whether this member's configured list has been edited. The ensemble adopts an
// edited list once a majority of the members are started with it. ListIsNew blocks until the node
// is ready.
func (n *Node) ListIsNew(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-n.list.compared:
		return n.list.edited.Load() != nil
	}
}

// sendList reports an edited member list to the leader every listTicks. It is called every tick.
func (l *loop) sendList() {
	if l.clock%listTicks != 0 {
		return
	}
	list := l.list.edited.Load()
	if list == nil {
		return
	}
	if l.leading {
		l.recordList(l.peers.number, *list)
	} else if to, ok := l.peers.numberOf(l.leader); ok {
		l.peers.sendFrame(to, list.Append([]byte{frameList}))
	}
}

func (l *loop) receiveList(from int, b []byte) {
	if list, ok := membership.DecodeEditedList(b[1:]); ok && l.leading {
		l.recordList(from, list)
	}
}

func (l *loop) recordList(from int, list membership.EditedList) {
	if l.lists == nil {
		l.lists = make(map[int]membership.EditedList)
	}
	list.At = l.clock
	l.lists[from] = list
}
