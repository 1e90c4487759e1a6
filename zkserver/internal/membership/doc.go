// Package membership decides which servers belong to an ensemble: which are voters, which only
// receive the log, and which steps put a new member list into effect. It does no I/O, starts no
// goroutines and reads no clock. Package ensemble applies its entries, passes the leader's view to
// the [Planner], and proposes the planner's actions.
//
//	next, err := state.Reconfigure(index, members, true)   // on apply: an operator requests these members
//	action, ok := planner.Next(state, facts)               // on the leader, every 100 ms
//	next, outcome, ok := state.Take(index, step, change)   // on apply: every member takes the step
//
// # Membership changes
//
// A [Reconfig] goes through the log like any write. The leader proposes each step, a quorum commits
// it, and every member applies it at the same index.
//
//	request        records the new list; only one reconfiguration runs at a time
//	add learners   the new servers receive the log, but do not vote
//	promote        once the learners have caught up, one joint consensus change makes
//	               them voters and removes unlisted servers; the leader then proposes
//	               to leave joint consensus
//	abandon        if a learner does not catch up, or too few of the new voters are up,
//	               the learners are removed and the membership is unchanged
//
// A leader that is being removed first transfers leadership to a remaining voter.
//
// A new server that is down does not block the change. It is listed as absent and does not vote.
// Once it starts, the leader adds it as a learner and then promotes it. A removed server loses its
// vote but still receives the log, so that it can serve its clients. The leader drops it after
// three seconds without contact.
//
// A voter that restarts with an empty data directory has lost votes and entries that it
// acknowledged. It therefore gets a new Raft ID: the leader removes the old voter and adds the new
// voter.
//
// # Safety
//
//   - In joint consensus, every decision needs a majority of both the old and the new voters. A
//     term therefore cannot have two leaders, whichever configuration each member has.
//   - Only a learner that has caught up is promoted, so a promotion never makes the ensemble wait
//     for a log copy.
//   - A promotion needs a majority of the new voters to be up. The other voters may be down.
//   - Each step carries the index of the membership state that it is based on, and is ignored if
//     that state has changed. Duplicate steps from a new leader and late steps from an old leader
//     are therefore harmless.
//   - All essential state is in the log and in snapshots. The planner's counters may be lost,
//     because a new leader starts them again.
//
// # Bootstrap
//
// A server with an empty directory belongs to no ensemble. [Bootstrap] sends hellos to the
// configured servers. If an ensemble exists, the server joins it. If a majority of the servers are
// new, the voter with the lowest number founds an ensemble. The result is stored as an [Identity]
// in the data directory. During a migration from Apache ZooKeeper, only the server with the imported
// data starts the ensemble: see [Predecessor].
//
// # Edited member lists
//
// A server's configured list is used to found the ensemble and to provide addresses. After that,
// the log defines the membership. However, operators of Apache ZooKeeper change an ensemble by
// editing the list in every file and doing a rolling restart. mw supports that too: once a majority
// of the voters have started with the same edited list, the leader changes the membership to match.
//
// The state machine assigns a version to each member list. Each member stores the version at which
// its configured list last matched the membership. A differing list counts as edited only if the
// membership still has that version. After a reconfiguration, the configured list may be outdated,
// so it is ignored until the member starts with a list that matches again: see [FileList]. As a
// result:
//
//   - Files that predate a reconfiguration never undo it.
//   - Conflicting or mistyped lists change nothing until a majority of the voters have the same
//     list. Addresses are compared only for new servers.
//   - A member that is down supports no list, but still counts as a voter.
//   - The change cannot lose the quorum, because the remaining voters include a majority that was
//     recently up.
//
// The list changes in one step that leaves Raft's configuration unchanged. Further changes, which
// the leader initiates, demote the unlisted servers and add new servers once they are up. A leader
// from an earlier release that takes over in between does the same, but demotes servers only after
// they have stopped responding.
//
// # Limitations
//
//   - A majority of servers with empty directories found a second ensemble if they can reach each
//     other but no member of the existing ensemble.
//   - Servers are addressed by number. A removed server must be stopped before its number is reused
//     at another address.
package membership
