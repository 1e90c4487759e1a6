package zkserver

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/txn"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A requestLimit identifies a limit that can refuse a client's request or end its connection.
type requestLimit uint8

const (
	limitWatchMemory requestLimit = iota
	limitConnWatchMemory
	limitWatchCount
	limitEvents
	limitMultiMemory
	limitMultiVersion
	limitMultiReply
)

// refusalMessages holds the log message of each limit. The messages name the keys of zoo.cfg.
var refusalMessages = [...]string{
	limitWatchMemory:     "watch refused because the server's watches use too much memory; raise maxWatchMemory",
	limitConnWatchMemory: "watch refused because the connection's watches use too much memory; raise maxCnxnWatchMemory",
	limitWatchCount:      "watch refused because there are too many watches; raise MaxWatches or MaxWatchesPerConn",
	limitEvents:          "connection closed because it has too many unread watch events; check the client, or raise jute.maxbuffer and maxOutputMemory",
	limitMultiMemory:     "multi refused because it has too many operations; raise maxMultiMemory",
	limitMultiVersion:    "multi with more than 10,000 operations refused; all members must be running, with version 1.3.0 or later",
	limitMultiReply:      "multiRead refused because its reply is too large; raise jute.maxbuffer",
}

// refused counts a refusal. The caller may hold locks, and calls logRefusals after releasing them.
func (c *conn) refused(limit requestLimit) {
	c.refusalsToLog.Or(1 << limit)
	switch stats := &c.srv.stats; limit {
	case limitWatchMemory, limitConnWatchMemory, limitWatchCount:
		stats.WatchesRefused.Add(1)
	case limitEvents:
		stats.EventOverflows.Add(1)
	default:
		stats.MultisRefused.Add(1)
	}
}

// logRefusals logs the connection's first refusal by each limit. Some clients hide the error from
// their application, so the log may be the only sign of a refusal.
func (c *conn) logRefusals() {
	all := c.refusalsToLog.Load()
	if all == c.refusalsLogged.Load() {
		return
	}
	first := all &^ c.refusalsLogged.Or(all)
	for limit, message := range refusalMessages {
		if first&(1<<limit) != 0 {
			c.log.Warn().Str("session", hexID(c.session)).Msg(message)
		}
	}
}

// logDrop logs why the server has closed the connection, if the client cannot tell and would fail in the same
// way after a reconnect.
func (c *conn) logDrop(cause error) {
	var message string
	switch {
	case errors.Is(cause, wire.ErrFrameSize) && c.established.Load():
		message = "connection closed because a request is too large; send less data, or raise jute.maxbuffer"
	case errors.Is(cause, errTooManyWatches):
		message = "connection closed because the client restores too many watches; raise maxCnxnWatchMemory or maxWatchMemory"
	case errors.Is(cause, errAhead):
		message = "connection refused because the client has seen a newer zxid; if this server's data was replaced, restart the client"
	default:
		return
	}
	c.srv.floodLog.Warn().Stringer("peer", c.nc.RemoteAddr()).Str("session", hexID(c.session)).Err(cause).Msg(message)
}

const (
	// multiOpCost is the estimated memory for applying one operation of a multi, without its data.
	multiOpCost = 512

	// raiseVersionTimeout is how long a large multi waits for the ensemble to upgrade its log format.
	raiseVersionTimeout = 2 * time.Second
)

// multiTooLarge is the op that rejects a multi before it enters the log.
var multiTooLarge = &op{tag: "MULT", read: rejectArguments}

// admitMulti returns the kind of command for a multi with the given body, or false if the multi is
// refused. The log records the decision, so the outcome does not depend on the other members' limits.
func (c *conn) admitMulti(ctx context.Context, body []byte) (kind command.Kind, ok bool) {
	defer c.logRefusals()
	switch {
	case txn.MultiExceeds(body, c.srv.cfg.MaxMultiMemory/multiOpCost):
		c.refused(limitMultiMemory)
		return 0, false
	case !txn.MultiExceeds(body, txn.MaxMultiOps):
		return command.Request, true
	case c.raiseVersion(ctx, command.LargeMultiVersion) != nil:
		c.refused(limitMultiVersion)
		return 0, false
	}
	return command.LargeMulti, true
}

// raiseVersion waits until the log has at least the given format version.
func (c *conn) raiseVersion(ctx context.Context, version uint8) error {
	if c.srv.node == nil {
		return nil // an in-memory server has no log
	}
	c.waiting.Add(1)
	defer c.waiting.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, raiseVersionTimeout)
	defer cancel()
	return c.srv.node.RaiseVersion(ctx, version)
}
