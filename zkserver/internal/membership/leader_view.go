package membership

import (
	"cmp"
	"slices"
)

// active reports whether a server sent a message within the last f.Recent ticks.
func (f Facts) active(raftID uint64) bool {
	at, ok := f.Heard[raftID]
	return ok && f.Now-at <= f.Recent
}

// A leaderView implements view with the leader's Facts.
type leaderView struct {
	Facts
	p *Planner
}

func (v leaderView) applicant(number int) (Applicant, bool) { return v.Applicants.Get(number, v.Now) }

// alive reports whether a server sent a message within the last aliveTicks. A new leader counts
// this time from the start of its term, so all servers are alive at first.
func (v leaderView) alive(raftID uint64) bool {
	return raftID == v.p.ID.RaftID || v.Now-max(v.Heard[raftID], v.p.since) <= aliveTicks
}

func (v leaderView) caughtUp(raftID uint64) bool {
	pr, ok := v.Progress[raftID]
	return ok && pr.Match+CaughtUp >= v.Commit && pr.Replicating && v.active(raftID)
}

// canRejoin reports whether a removed server with the given number still receives the log, so that
// it can be added again without a hello.
func (v leaderView) canRejoin(m *State, number int) bool {
	return slices.ContainsFunc(m.Servers, func(s Server) bool {
		return s.Number == number && s.Kind == Removed && InConf(m.Conf, s.RaftID) && v.active(s.RaftID)
	})
}

// learners inspects the servers that the plan promotes to voters. It returns whether all of them
// have caught up, whether any of them is unresponsive, and the sum of their replicated log indexes
// (Progress.Match).
func (v leaderView) learners(m *State, todo plan) (ready, silent bool, match uint64) {
	ready = true
	for _, id := range todo.voters() {
		if id == 0 || slices.Contains(m.Conf.GetVoters(), id) {
			continue
		}
		if pr, ok := v.Progress[id]; ok {
			match += pr.Match
			silent = silent || !v.active(id)
		}
		ready = ready && v.caughtUp(id)
	}
	return ready, silent, match
}

// hasQuorum reports whether a majority of the future voters is up. If countAbsent is true, absent
// voters count toward the total. Callers pass true for requested changes, and false for
// leader-initiated changes, which add absent voters one at a time.
func (v leaderView) hasQuorum(todo plan, countAbsent bool) bool {
	up, voters := 0, 0
	for _, id := range todo.voters() {
		if id == 0 {
			if countAbsent {
				voters++
			}
			continue
		}
		voters++
		if id == v.p.ID.RaftID || v.active(id) || hasServer(todo.added, id) {
			up++
		}
	}
	return up > voters/2
}

// An Applicant is a join candidate: a server that sends hellos but is not a member.
type Applicant struct {
	Directory uint64
	RaftID    uint64 // the Raft ID that it had as a member, or 0 if it is new
	At        uint64 // tick of its last hello
}

// isNew reports whether the applicant has never been a member with its current directory. A learner
// that was never promoted counts as new. A new applicant may replace an unresponsive member with
// the same number, which is assumed to have lost its directory.
func (a Applicant) isNew() bool { return a.RaftID == 0 }

// raftID returns the Raft ID that the applicant gets as a member.
func (a Applicant) raftID(cluster uint64, number int) uint64 {
	return cmp.Or(a.RaftID, RaftID(cluster, number, a.Directory))
}

// applicantTicks is how long a join candidate's hello stays valid, in ticks of 10 ms.
const applicantTicks = 200

// Applicants is the leader's set of join candidates.
type Applicants struct {
	byNumber map[int]Applicant
}

// Get returns the applicant with the given number, if it has sent a hello recently.
func (as *Applicants) Get(number int, now uint64) (Applicant, bool) {
	a, ok := as.byNumber[number]
	return a, ok && now-a.At <= applicantTicks
}

// Add records an applicant's hello, and reports whether it is the first hello from that data
// directory. If two applicants use the same member number, the earlier applicant keeps the number
// for as long as it sends hellos.
func (as *Applicants) Add(number int, a Applicant) (first bool) {
	if was, ok := as.Get(number, a.At); ok && was.Directory != a.Directory {
		return false
	}
	if as.byNumber == nil {
		as.byNumber = make(map[int]Applicant)
	}
	first = as.byNumber[number].Directory != a.Directory
	as.byNumber[number] = a
	return first
}
