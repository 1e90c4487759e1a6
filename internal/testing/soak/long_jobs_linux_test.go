package soak

import "fmt"

// tolerantJob runs a command that outlasts a pause of its worker. The lock fails the task if two of its
// attempts overlap.
func (u *user) tolerantJob() {
	run := fmt.Sprintf("echo before && flock -n %s sleep 25 && echo after", u.mark())
	u.expect(u.submit(object{"run": run, "lost-after": "1m"}), "output", "before\nafter")
}

// preemption fills the only seat of the cluster from a preemptible queue. That task can finish only after
// a second task has taken the seat from it.
func (u *user) preemption() {
	seat, served := object{"seat": 1}, u.mark()+".served"
	run := fmt.Sprintf("echo started >> %s; until test -e %s; do sleep 1; done", u.mark(), served)
	spare := u.submit(object{"run": run, "queue": "spare", "need": seat})
	u.awaitMark()
	u.await(u.submit(object{"run": "touch " + served, "need": seat}), "done")
	u.await(spare, "done")
}
