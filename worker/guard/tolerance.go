package guard

import (
	"encoding/binary"
	"math"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/boottime"
)

// A Tolerance lets a running command outlive its lease. Any later lease renews the command.
type Tolerance struct {
	Kill  time.Duration // from the end of the latest lease until SIGKILL; 0 means no tolerance
	Grace time.Duration // how long before that the command receives SIGTERM; at most Kill
}

// appendTolerance appends the frame that precedes the "start" frame of a command with a tolerance.
func appendTolerance(b []byte, t Tolerance) []byte {
	return appendFrame(b, frameTolerate, func(b []byte) []byte {
		return binary.AppendVarint(binary.AppendVarint(b, int64(t.Kill)), int64(t.Grace))
	})
}

func decodeTolerance(b []byte) (Tolerance, error) {
	p := payload{b: b}
	t := Tolerance{time.Duration(p.int()), time.Duration(p.int())}
	return t, p.end()
}

// Kill sends SIGKILL to the command without a grace period.
func (c *Command) Kill() { c.signal(syscall.SIGKILL) }

// outlivesLeaseLocked reports whether a command keeps running when its lease ends.
func (g *guard) outlivesLeaseLocked(c *child) bool {
	return c.Tolerance.Kill > 0 && !c.admitted.IsZero() && !g.closing
}

// hasSurvivorsLocked reports whether any unfinished command outlives its lease.
func (g *guard) hasSurvivorsLocked() bool {
	for _, c := range g.children {
		if !c.reaped && g.outlivesLeaseLocked(c) {
			return true
		}
	}
	return false
}

// enforceLocked stops the commands whose tolerance runs out, and sets the alarm for the next deadline.
func (g *guard) enforceLocked() error {
	now, next := boottime.Now(), int64(math.MaxInt64)
	hasLease := g.lease > g.revoked
	if hasLease {
		next = g.deadline
	}
	for _, c := range g.children {
		if c.reaped || !g.outlivesLeaseLocked(c) {
			continue
		}
		if c.killAt == 0 && !hasLease {
			killAt := g.deadline + int64(c.Tolerance.Kill)
			if stopAt := killAt - int64(c.Tolerance.Grace); now < stopAt {
				next = min(next, stopAt)
			} else if !c.stopping {
				c.killAt, c.overdue = killAt, true
				g.deliverLocked(c, syscall.SIGTERM)
			} else { // A second SIGTERM could abort the command's cleanup.
				c.killAt = killAt
			}
		}
		if now < c.killAt {
			next = min(next, c.killAt)
		} else if c.killAt != 0 {
			g.deliverLocked(c, syscall.SIGKILL)
		}
	}
	if next == math.MaxInt64 {
		return nil
	}
	return g.alarm.Set(next)
}
