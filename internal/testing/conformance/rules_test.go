package conformance

import "slices"

// These groups name their states, so that a new state matches no rule.
var (
	queued     = []state{waiting, delayed, held}
	onWorker   = []state{running, disconnected}
	unfinished = slices.Concat(queued, onWorker, in(suspended))
	broken     = []state{failed, skipped, archived}
	finished   = slices.Concat(broken, in(done))
	anyState   = slices.Concat(unfinished, finished)
)

// impossible lists the kinds and states that no operation can meet.
var impossible = []rule{
	{of(array, element, multiNode), in(suspended), void("only a task on one worker has a journal")},
	{of(scheduled), in(skipped), void("a scheduled run has no dependencies")},
}

// rules has the outcomes of each operation. The first rule that matches applies, for every client.
var rules = map[operation][]rule{
	opRepeat: {
		{of(plain), anyState, succeeds(returnsSubject)},
		{nil, anyState, void("each client encodes these kinds in its own way")},
	},
	opReuse: {
		{of(element, scheduled), anyState, void("it has no key")},
		{nil, anyState, refused("key_used")},
	},
	opJoin: {
		{of(element, scheduled), anyState, void("it has no key")},
		{nil, unfinished, succeeds(returnsSubject)},
		{nil, finished, succeeds(returnsNewTask)},
	},
	opCancel: {
		{nil, in(disconnected), awaitsWorker},
		{nil, unfinished, succeeds(becomes("cancelled"))},
		{nil, finished, refused("finished")},
	},
	opTree: {
		{of(element), anyState, refused("invalid")},
		{nil, in(disconnected), awaitsWorker},
		{nil, unfinished, succeeds(becomes("cancelled"))},
		{nil, finished, succeeds(unchanged)}, // Its descendants may be unfinished.
	},
	opHold: {
		{of(element), anyState, refused("invalid")},
		{of(workflow), onWorker, succeeds(becomes("held"))},
		{nil, onWorker, succeeds(unchanged)}, // The hold applies to the next attempt.
		{nil, unfinished, succeeds(becomes("held"))},
		{nil, finished, refused("finished")},
	},
	opRelease: {
		{of(element), anyState, refused("invalid")},
		{nil, in(held), succeeds(becomes("waiting"))},
		{nil, unfinished, succeeds(unchanged)},
		{nil, finished, refused("finished")},
	},
	opEdit: {
		{of(element), anyState, refused("invalid")},
		{of(array), onWorker, succeeds(hasNewPriority)}, // The priority applies to the waiting elements.
		{nil, onWorker, refused("started")},
		{nil, unfinished, succeeds(hasNewPriority)},
		{nil, finished, refused("finished")},
	},
	opStart: {
		{of(element), anyState, refused("invalid")},
		{nil, in(delayed), succeeds(becomes("waiting"))},
		{of(workflow), in(waiting, suspended), refused("started")}, // Only its step waits.
		{nil, queued, succeeds(unchanged)},
		{nil, in(suspended), refused("invalid")}, // The journal sets the wake time.
		{nil, onWorker, refused("started")},
		{nil, finished, refused("finished")},
	},
	opSignal:  signalRules(receivesSignal),
	opRequeue: signalRules(startsAgain),
	opRetry:   repairRules(succeeds(returnsRerun)),
	opResume:  repairRules(refused("succeeded")),
	opWait: {
		{nil, unfinished, answers(pending)},
		{nil, in(failed, archived), answers("failed")},
		{nil, in(skipped), answers("skipped")},
		{nil, in(done), answers("done")},
	},
	opRemove: {
		{of(element), anyState, refused("invalid")},
		{nil, unfinished, refused("not_finished")},
		{nil, finished, succeeds(isGone)},
	},
	opDescribe: {
		{of(element), in(held), answers("waiting")}, // The hold belongs to the array.
		{nil, in(held), answers("held")},
		{nil, in(waiting, delayed, suspended), answers("waiting")},
		{nil, onWorker, answers("running")},
		{nil, in(failed, archived), answers("failed")},
		{nil, in(skipped), answers("skipped")},
		{nil, in(done), answers("done")},
	},
}

// awaitsWorker is the outcome of a cancellation that only a disconnected worker can confirm.
var awaitsWorker = outcome{answer: pending, effect: becomes("cancelling")}

// signalRules returns the rules of an operation that needs a running command.
func signalRules(e effect) []rule {
	return []rule{
		{nil, finished, refused("finished")},
		{of(workflow), unfinished, refused("not_running")}, // Only its steps have commands.
		{nil, in(running), succeeds(e)},
		{nil, in(disconnected), refused("signal_refused")},
		{nil, unfinished, refused("not_running")},
	}
}

// repairRules returns the rules of a retry or a resume, which differ only for successful work.
func repairRules(afterSuccess outcome) []rule {
	return []rule{
		{nil, unfinished, refused("not_finished")},
		{nil, in(done), afterSuccess},
		{of(step), in(skipped), succeeds(returnsRerun)},       // Its dependency belongs to the same workflow.
		{of(workflow), in(skipped), refused("not_retryable")}, // The code is stable, although it differs from a task's code.
		{nil, in(skipped), refused("would_skip")},             // Its dependency is still failed.
		{nil, broken, succeeds(returnsRerun)},
	}
}

func of(k ...kind) []kind   { return k }
func in(s ...state) []state { return s }

func succeeds(e effect) outcome   { return outcome{answer: success, effect: e} }
func answers(a answer) outcome    { return outcome{answer: a, effect: unchanged, isPassive: true} }
func refused(code answer) outcome { return answers(code) }
func void(reason string) outcome  { return outcome{void: reason} }
