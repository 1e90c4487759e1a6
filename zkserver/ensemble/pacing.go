package ensemble

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// This file decides when the Raft loop's timer fires. Wake-ups dominate an idle member's CPU time,
// so the loop does not wake for every tick. It processes the elapsed ticks before each event, and
// sets its timer only for the next tick at which something may be due:
//
//	state                                           timer
//	no leader, or a leadership transfer             every tick
//	busy: a log write within the last restAfter     every heartbeatTicks
//	leader at rest                                  every restTicks, for one round of heartbeats
//	follower of a leader at rest                    overdueTicks after the leader's last message
//
// The heartbeats of a healthy leader therefore drive the clock of a follower at rest.
//
// The leader marks the heartbeats after which it may rest. A follower then ignores the first
// graceTicks of silence, and runs Raft's clock 1.5 times as fast afterwards. Its election timeout of
// 300 to 600 ms becomes 400 to 600 ms. A leader fails on average half an interval after its last
// heartbeat, so a failover at rest takes no longer than a failover under load.
const (
	restTicks  = 25 // heartbeat interval at rest
	restAfter  = electionTicks
	graceTicks = 20

	// overdueTicks is the silence of the leader after which a follower wakes for every tick. It is
	// below the election timeout, so a follower that was paused reads its messages before it campaigns.
	overdueTicks = restTicks + 2*heartbeatTicks

	// recentTicks is how long the leader considers a member active after its last message.
	recentTicks = restTicks + graceTicks
)

// A pacer maps the time to the loop's ticks. Times are relative to the start of the loop.
type pacer struct {
	ticked    time.Duration // time of the last tick
	skipped   uint64        // ticks that were not made up
	due       uint64        // tick for which the timer is set
	busyUntil uint64        // last tick before the member is at rest

	restingLeader uint64 // Raft ID of the sender of the last heartbeat, if that heartbeat was marked; otherwise 0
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
	case !l.atRest() || !l.leading && !l.leaderRests():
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

// markRest marks an outgoing heartbeat if the next heartbeat may be a whole rest interval away. The
// mark is the Index field, which Raft does not use in heartbeats.
func (l *loop) markRest(m *pb.Message) {
	if m.GetType() == pb.MsgHeartbeat && l.clock+2*heartbeatTicks > l.pacer.busyUntil {
		m.Index = new(uint64(restTicks))
	}
}

// noteRest records whether an incoming heartbeat from the leader is marked.
func (l *loop) noteRest(m *pb.Message) {
	if m.GetType() != pb.MsgHeartbeat || m.GetTerm() < l.term {
		return
	}
	if l.pacer.restingLeader = 0; m.GetIndex() != 0 {
		l.pacer.restingLeader = m.GetFrom()
	}
}

// leaderRests reports whether this member follows a leader that is at rest.
func (l *loop) leaderRests() bool { return l.leader != 0 && l.leader == l.pacer.restingLeader }

// tickRaft passes a tick to Raft. A leader at rest passes several ticks per interval, and the outbox
// merges the resulting heartbeats. It passes only half an election timeout, so that the followers have
// 150 ms to answer before a quorum check even if the rest ends right afterwards.
func (l *loop) tickRaft() {
	switch {
	case l.leaderRests():
		if silence := l.clock - l.lastContact[l.leader]; silence > graceTicks {
			for range 1 + silence%2 {
				l.raft.Tick()
			}
		}
	case !l.leading || !l.atRest():
		l.raft.Tick()
	case l.pacer.next(l.clock-1, restTicks) == l.clock:
		for range electionTicks / 2 {
			l.raft.Tick()
		}
	}
}

// next returns the first tick after the given tick whose time is a multiple of step ticks.
func (p *pacer) next(after, step uint64) uint64 { return after + step - (after+p.skipped)%step }

// alignedStart returns a start time for the loop at which the heartbeats at rest coincide with the
// process's other periodic work: see [async.NewAlignedTicker].
func alignedStart(now time.Time) time.Time {
	return now.Add(-now.Sub(now.Truncate(restTicks * tick)))
}
