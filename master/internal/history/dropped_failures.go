package history

import (
	"encoding/json"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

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
	if dropped.Count == 0 {
		return total.Encode()
	}
	data, _ := json.Marshal(struct { // Numbers, strings and the times of stored records always encode.
		task.HistoryTotal
		records.DroppedFailuresFields
	}{total, records.DroppedFailuresFields{DroppedFailures: dropped}})
	return data
}
