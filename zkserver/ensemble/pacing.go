package ensemble

import "time"

// This file decides when the Raft loop's timer fires. Wake-ups dominate an idle member's CPU time,
// so the loop does not wake for every tick. It processes the elapsed ticks before each event, and
// sets its timer only for the next tick at which something may be due:
//
//	state                                           timer
//	no leader, or a leadership transfer             every tick
//	busy: a log write within the last restAfter     every heartbeatTicks
//	leader at rest                                  every restTicks, for one round of heartbeats
//	follower at rest                                overdueTicks after the leader's last message
//
// The heartbeats of a healthy leader therefore drive the clock of a follower at rest, whose own
// timer never fires. The election timeout is the same in every state, so rest does not delay a
// failover.
const (
	// restTicks is the heartbeat interval at rest. Three heartbeats fit in the shortest election
	// timeout, which is also the interval of the leader's quorum check.
	restTicks = electionTicks / 3

	restAfter = electionTicks

	// overdueTicks is the silence of the leader after which a follower wakes for every tick. It is
	// below electionTicks, so a follower that was paused reads its messages before it campaigns.
	// It is above two heartbeat intervals, because the runtime's timer still wakes the process at
	// its original time after it was postponed.
	overdueTicks = 2*restTicks + heartbeatTicks
)

// A pacer maps the time to the loop's ticks. Times are relative to the start of the loop.
type pacer struct {
	ticked    time.Duration // time of the last tick
	skipped   uint64        // ticks that were not made up
	due       uint64        // tick for which the timer is set
	busyUntil uint64        // last tick before the member is at rest
}

// advance processes the ticks that have elapsed until now. If the timer is late by a heartbeat
// interval or more, the process was paused, and the ticks that it missed are not made up.
func (l *loop) advance(now time.Duration) {
	p := &l.pacer
	elapsed := (now - p.ticked) / tick
	p.ticked += elapsed * tick
	end := l.clock + uint64(elapsed)
	for l.clock < min(end, p.due+heartbeatTicks-1) {
		l.tick()
	}
	p.skipped += end - l.clock
}

// nextWakeUp returns the time for which to set the timer. It is called after each turn.
func (l *loop) nextWakeUp() time.Duration {
	p := &l.pacer
	switch {
	case l.leader == 0 || l.election.term != 0 || l.leaderTransfer.age > 0:
		p.due = l.clock + 1
	case !l.atRest():
		p.due = p.next(l.clock, heartbeatTicks)
	case l.leading:
		p.due = p.next(l.clock, restTicks)
	default:
		p.due = max(l.lastContact[l.leader]+overdueTicks, l.clock+1)
	}
	return p.ticked + time.Duration(p.due-l.clock)*tick
}

// markBusy postpones rest. Rest begins with a new interval of restTicks, so that [loop.tickRaft] counts
// no tick twice.
func (l *loop) markBusy() { l.pacer.busyUntil = l.pacer.next(l.clock+restAfter, restTicks) }

func (l *loop) atRest() bool { return l.clock > l.pacer.busyUntil && l.leaderTransfer.age == 0 }

// tickRaft passes a tick to Raft. A leader at rest passes restTicks at a time, and the outbox
// merges the resulting heartbeats.
func (l *loop) tickRaft() {
	switch {
	case !l.leading || !l.atRest():
		l.raft.Tick()
	case l.pacer.next(l.clock-1, restTicks) == l.clock:
		for range restTicks {
			l.raft.Tick()
		}
	}
}

// next returns the first tick after the given tick whose time is a multiple of step ticks.
func (p *pacer) next(after, step uint64) uint64 { return after + step - (after+p.skipped)%step }

// alignedStart returns a start time for the loop at which the heartbeats at rest coincide with the
// process's other periodic work: see package aligntick.
func alignedStart(now time.Time) time.Time {
	return now.Add(-now.Sub(now.Truncate(restTicks * tick)))
}
