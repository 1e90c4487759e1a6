package records

import (
	"fmt"
	"strconv"
	"strings"
)

// This file names the znodes through which an autoscaler admits its workers.
//
// The autoscaler creates a ticket before it starts a worker. The worker writes to the ticket in the
// transaction that registers it, so a worker whose ticket was deleted cannot join.

// TicketRoot is the parent of all pools.
// It is under /groups because clients can create znodes there with every version's ACLs.
const TicketRoot = "/groups/.autoscale"

// TicketPoolPath returns the znode of a pool.
func TicketPoolPath(pool string) string { return TicketRoot + "/" + pool }

// TicketDir returns the parent znode of a pool's tickets.
func TicketDir(pool string) string { return TicketPoolPath(pool) + "/tickets" }

// TicketLockPath returns the lock that the active autoscaler of a pool holds.
func TicketLockPath(pool string) string { return TicketPoolPath(pool) + "/lock" }

// A Ticket permits one worker to join a pool.
type Ticket struct {
	Pool      string
	Index     int    // from 1; unique among the pool's current workers
	Nonce     string // distinguishes the successive workers with one index
	Permanent bool   // the worker is part of the pool's minimum, and has no idle timeout
}

const permanentSuffix = "-min"

// ParseTicket is the inverse of [Ticket.String].
func ParseTicket(text string) (t Ticket, ok bool) {
	pool, name, _ := strings.Cut(text, "/")
	name, permanent := strings.CutSuffix(name, permanentSuffix)
	digits, nonce, _ := strings.Cut(name, "-")
	index, _ := strconv.Atoi(digits)
	t = Ticket{pool, index, nonce, permanent}
	return t, pool != "" && index > 0 && nonce != "" && !strings.Contains(nonce, "/") && t.String() == text
}

// String returns the ticket in the form POOL/INDEX-NONCE[-min].
func (t Ticket) String() string { return t.Pool + "/" + t.name() }

// Path returns the ticket's znode.
func (t Ticket) Path() string { return TicketDir(t.Pool) + "/" + t.name() }

// WorkerName returns the name of the ticket's worker. Names are reused, and so are data directories.
func (t Ticket) WorkerName() string { return fmt.Sprintf("%s-%d", t.Pool, t.Index) }

func (t Ticket) name() string {
	name := fmt.Sprintf("%d-%s", t.Index, t.Nonce)
	if t.Permanent {
		name += permanentSuffix
	}
	return name
}
