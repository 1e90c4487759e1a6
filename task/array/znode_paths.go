package array

import (
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
)

// Names and name prefixes of the children of an array's task znode.
const (
	CountsName = "progress" // the znode that holds [Counts]

	valuesPrefix  = "values-"
	blockPrefix   = "progress-"
	resultsPrefix = "results-"
	partPrefix    = "part-"
)

// CountsPath returns the path of an array's [Counts].
func CountsPath(id task.ID) string { return task.Path(id) + "/" + CountsName }

// ValuesPath returns the path of block k of the values.
func ValuesPath(id task.ID, k int) string { return childPath(id, valuesPrefix, k) }

// BlockPath returns the path of block k of the [Progress].
func BlockPath(id task.ID, k int) string { return childPath(id, blockPrefix, k) }

// ResultsPath returns the path of block k of the [Results].
func ResultsPath(id task.ID, k int) string { return childPath(id, resultsPrefix, k) }

// PartPrefix returns the path to pass to ZooKeeper's sequential create in order to write a [Part].
func PartPrefix(id task.ID) string { return task.Path(id) + "/" + partPrefix }

// IsPart reports whether name, a child of a task's znode, holds a [Part].
func IsPart(name string) bool { return strings.HasPrefix(name, partPrefix) }

func childPath(id task.ID, prefix string, k int) string {
	return task.Path(id) + "/" + prefix + strconv.Itoa(k)
}
