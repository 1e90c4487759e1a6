package history

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// noteEarlyKeys remembers if the size limits are about to delete a recent task whose submitter relies on its
// idempotency key. The next write of /history stores that release.
func (h *History) noteEarlyKeys(leaving []task.Finished) {
	now := h.now()
	for _, f := range leaving {
		if spec, _ := f.Known(); now.Sub(f.Ended) < records.EarlyKeyPeriod && hasPlainKey(spec) {
			h.earlyKey = records.EarlyKeyRelease{Task: string(f.ID), Ended: f.Ended, At: now}
		}
	}
}

// clientKey matches the keys that mw's API client, web UI and Python package generate in order to repeat one request.
var clientKey = lazyregexp.New(`^(api-[0-9a-f-]{36}|ui(-\d+){4}|py-[0-9a-f]{24}|py-[0-9a-f]{32}-\d+-\d+)$`)

// hasPlainKey reports whether a user has chosen the task's key, without a lifetime of its own.
func hasPlainKey(spec task.Spec) bool {
	if spec.Unique || spec.KeyFor > 0 || spec.StepOf != "" {
		return false
	}
	key := caller.UnscopedKey(spec.Key)
	request, _, _ := strings.Cut(key, "/") // The tasks of a batch extend the key of their request.
	if id, err := uuid.Parse(request); err == nil && id.Version() == 5 && spec.Parent != "" {
		return false // The key is derived from the parent.
	}
	return key != "" && (request == "" || task.HasKeyNode(request)) && !clientKey().MatchString(request)
}

// noteDroppedFailures remembers that the size limits are about to delete kept tasks. The next write of /history stores
// the record.
func (h *History) noteDroppedFailures(leaving records.TaskSet) {
	dropped, now := *h.dropped.Load(), h.now()
	for n := range leaving.All() {
		dropped = dropped.With(string(task.Seq(n).TaskID()), now)
	}
	h.dropped.Store(&dropped)
}

// LastDroppedFailure returns when the size limits last deleted a failed task, or the zero time. Unlike the other
// methods, it is safe for concurrent use.
func (h *History) LastDroppedFailure() time.Time { return h.dropped.Load().At }

// encodeTotal returns the data of /history.
func (h *History) encodeTotal(total task.HistoryTotal) []byte {
	dropped := *h.dropped.Load()
	if h.earlyKey.Task == "" && dropped.Count == 0 {
		return total.Encode()
	}
	data, _ := json.Marshal(struct { // Numbers, strings and the times of stored records always encode.
		task.HistoryTotal
		records.EarlyKeyFields
		records.DroppedFailuresFields
	}{total, records.EarlyKeyFields{EarlyKey: h.earlyKey}, records.DroppedFailuresFields{DroppedFailures: dropped}})
	return data
}
