package records

import (
	"strconv"
	"strings"
)

// LeaveQueue adds a queue to the list in task.Edited.Queues, unless the task made no attempt there.
func LeaveQueue(list, queue string, attempts int) string {
	if attempts == 0 || EarlierQueue(list, attempts) != "" {
		return list
	}
	return strings.TrimSpace(list + " " + strconv.Itoa(attempts) + ":" + queue)
}

// EarlierQueue returns the queue in which an attempt ran, or "" if the task has not moved since.
func EarlierQueue(list string, attempt int) string {
	for entry := range strings.FieldsSeq(list) {
		number, queue, _ := strings.Cut(entry, ":")
		if last, err := strconv.Atoi(number); err == nil && attempt <= last {
			return queue
		}
	}
	return ""
}
