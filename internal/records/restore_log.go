package records

import (
	"fmt"
	"slices"
	"strings"
)

// This file defines the list of restores that a cluster's data has gone through.
//
// A restored cluster has the same tasks as its original, which may still be running. Data that both
// can write, in a blob store or a shared directory, is therefore labeled with the writer's latest restore.

// RestoreLogPath is the znode whose data holds the log. Every cluster has it, and only servers may write to it.
const RestoreLogPath = "/workers"

// OriginalLabel is the label of a cluster that has never been restored.
const OriginalLabel = "original"

const linePrefix = "restore "

// A RestoreLog holds the random IDs of a cluster's restores, oldest first.
type RestoreLog []string

// ParseRestoreLog returns the log in the data of [RestoreLogPath]. It ignores other lines.
func ParseRestoreLog(data []byte) (l RestoreLog) {
	for line := range strings.SplitSeq(string(data), "\n") {
		if id, ok := strings.CutPrefix(line, linePrefix); ok {
			l = append(l, id)
		}
	}
	return l
}

// AppendRestore returns a copy of the data of [RestoreLogPath] with one more restore.
func AppendRestore(data []byte, id string) []byte {
	return fmt.Appendf(nil, "%s\n%s%s", data, linePrefix, id)
}

// Label returns the ID of the latest restore, or [OriginalLabel].
func (l RestoreLog) Label() string {
	if len(l) == 0 {
		return OriginalLabel
	}
	return l[len(l)-1]
}

// Rank returns a label's position in the cluster's history, from 1 for [OriginalLabel]. Data of a higher
// rank replaces data of a lower rank. The rank is 0 if the label belongs to another restored copy.
func (l RestoreLog) Rank(label string) int {
	return slices.Index(append(RestoreLog{OriginalLabel}, l...), label) + 1
}
