package guard

import (
	"syscall"

	"github.com/mwqueue/mw/internal/sys/boottime"
)

// extend sets the deadline of a lease, unless the lease has already ended. It always acknowledges
// the request, which shows the owner that the guard is responsive.
func (g *guard) extend(lease uint64, deadline int64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.events.send(appendLease(nil, frameExtended, lease, deadline))
	if lease <= g.revoked || lease < g.lease {
		return nil
	}
	g.lease, g.deadline = lease, deadline
	return g.enforceLocked()
}

// alarmLoop revokes the current lease when its deadline passes.
func (g *guard) alarmLoop() {
	for g.alarm.Wait() == nil {
		g.mu.Lock()
		if g.lease > g.revoked && boottime.Now() >= g.deadline {
			g.revokeLocked(g.lease)
		}
		_ = g.enforceLocked() // The alarm has been set successfully before.
		g.mu.Unlock()
	}
}

func (g *guard) revoke(lease uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.revokeLocked(lease)
	_ = g.enforceLocked() // The alarm has been set successfully before.
}

// revokeLocked ends all leases up to the given number and kills their commands. The commands'
// orphans are killed when the commands are reaped.
func (g *guard) revokeLocked(lease uint64) {
	g.revoked = max(g.revoked, lease)
	g.killing = g.revoked
	if g.lease <= g.revoked { // Tolerances count from the actual end of the lease.
		g.deadline = min(g.deadline, boottime.Now())
	}
	for _, c := range g.children {
		if c.Lease > g.revoked || c.reaped || g.outlivesLeaseLocked(c) {
			continue
		}
		c.revoked = true
		if c.pid != 0 {
			c.signalGroupLocked(syscall.SIGKILL)
		}
	}
	g.reportRevokedLocked()
}

// reportRevokedLocked sends the "revoked" frame once all processes of the revoked lease are dead.
func (g *guard) reportRevokedLocked() {
	if g.killing == 0 || len(g.forking) > 0 || g.orphanCount > 0 {
		return
	}
	for _, c := range g.children {
		if c.revoked && c.pid != 0 && !c.reaped {
			return
		}
	}
	g.events.send(appendNumber(nil, frameRevoked, g.killing))
	g.killing = 0
}

// foregroundLease decides when a foreground command receives SIGTERM and SIGKILL. Times are on the
// boot-time clock. It reads no clock, and is owned by the guard's event loop.
type foregroundLease struct {
	deadline int64 // when to send SIGKILL; 0 before the first lease
	warning  int64 // how long before the deadline to send SIGTERM
	warned   bool  // SIGTERM was sent, so the deadline is final
	over     bool
}

// extend moves the deadline, unless a signal has already been sent.
func (l *foregroundLease) extend(deadline int64) {
	if !l.warned && !l.over {
		l.deadline = deadline
	}
}

// due returns the signal to send now, or 0 if there is none. It also returns the time at which it
// must be called again.
func (l *foregroundLease) due(now int64) (sig syscall.Signal, again int64) {
	switch {
	case now >= l.deadline:
		l.over = true
		return syscall.SIGKILL, 0
	case l.warned:
		return 0, l.deadline
	case now >= l.deadline-l.warning:
		l.warned = true
		return syscall.SIGTERM, l.deadline
	}
	return 0, l.deadline - l.warning
}
