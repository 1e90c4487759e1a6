// Package restorelog defines the list of restores that a cluster's data has gone through. It does no I/O.
//
// A restored cluster has the same tasks as its original, which may still be running. Data that both
// can write, in a blob store or a shared directory, is therefore labeled with the writer's latest restore.
package restorelog

import (
	"fmt"
	"slices"
	"strings"
)

// Path is the znode whose data holds the log. Every cluster has it, and only servers may write to it.
const Path = "/workers"

// Original is the label of a cluster that has never been restored.
const Original = "original"

const linePrefix = "restore "

// A Log holds the random IDs of a cluster's restores, oldest first.
type Log []string

// Parse returns the log in the data of [Path]. It ignores other lines.
func Parse(data []byte) (l Log) {
	for line := range strings.SplitSeq(string(data), "\n") {
		if id, ok := strings.CutPrefix(line, linePrefix); ok {
			l = append(l, id)
		}
	}
	return l
}

// Append returns a copy of the data of [Path] with one more restore.
func Append(data []byte, id string) []byte {
	return fmt.Appendf(nil, "%s\n%s%s", data, linePrefix, id)
}

// Label returns the ID of the latest restore, or [Original].
func (l Log) Label() string {
	if len(l) == 0 {
		return Original
	}
	return l[len(l)-1]
}

// Rank returns a label's position in the cluster's history, from 1 for [Original]. Data of a higher
// rank replaces data of a lower rank. The rank is 0 if the label belongs to another restored copy.
func (l Log) Rank(label string) int {
	return slices.Index(append(Log{Original}, l...), label) + 1
}
