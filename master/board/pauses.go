package board

import "time"

const (
	// workerPause is how long a worker is given nothing after it was not there, could
	// be assigned nothing, or handed a unit back although it had a free slot. For the
	// latter two the pause doubles each time, up to pauseDoublings times.
	workerPause    = 500 * time.Millisecond
	pauseDoublings = 5

	// stoppingTime is how long a worker has to stop a cancelled command, or to say
	// that it is stopping it.
	stoppingTime = 250 * time.Millisecond
)

// pause gives a worker nothing for a while: a move failed because of it.
func (b *Board) pause(w *worker, r Result) {
	switch {
	case b.now.Before(w.pausedUntil): // already; the move was older
	case r == WorkerUnfit:
		w.pausedUntil = b.now.Add(workerPause << w.refused)
		if w.refused == 0 {
			b.news = append(b.news, News{Kind: WorkerRefuses, Worker: w.name})
		}
		w.refused = min(w.refused+1, pauseDoublings)
	default:
		w.pausedUntil = b.now.Add(workerPause)
	}
}

// unitReported counts a completion, if a worker had the unit.
func (b *Board) unitReported(q Question, r *record) {
	if q.Worker == "" {
		return
	}
	r.attempts++
	if w := b.workers.byName[q.Worker]; w != nil && w.alive {
		w.completed.add(b.now)
		w.rate.add(b.now)
		w.handedBack = 0
	}
}

// unitHandedBack: the worker deleted the assignment and wrote nothing. Either it had
// been given more than it can do soon, or it is leaving.
func (b *Board) unitHandedBack(q Question) {
	w := b.workers.byName[q.Worker]
	if w == nil {
		return
	}
	w.rate = rate{}
	if !q.ahead {
		w.pausedUntil = b.now.Add(workerPause << w.handedBack)
		w.handedBack = min(w.handedBack+1, pauseDoublings)
	}
}

// unitCancelled: the worker will find its assignment gone, and stop the command. Until
// then the slot is taken.
func (b *Board) unitCancelled(name string) {
	if w := b.workers.byName[name]; w != nil && w.alive {
		w.stopping = append(w.stopping, b.now.Add(stoppingTime))
	}
}

// slotsStopping returns how many slots are taken by commands that were cancelled. If a
// command takes long to stop, the worker says so.
func (b *Board) slotsStopping(w *worker) int {
	for len(w.stopping) > 0 && !b.now.Before(w.stopping[0]) {
		w.stopping = w.stopping[1:]
	}
	if len(w.stopping) > 0 {
		b.wakeAt(w.stopping[0])
	}
	return max(len(w.stopping), w.reg.Stopping)
}
