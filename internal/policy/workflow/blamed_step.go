package workflow

import (
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

var (
	blamed     = lazyregexp.New(`^step .*? \((\d+)\) `)
	unfinished = lazyregexp.New(`^the workflow exceeded [^;]*; unfinished steps: .*? \((\d+)\)`)
)

// BlamedStep returns the step that an attempt from [Conclude] names as the cause of a failure, or "".
func BlamedStep(last task.Attempt) task.ID {
	return namedStep(last, blamed().FindStringSubmatch(last.Error))
}

// UnfinishedStep returns the first step that an attempt with a [TimeoutText] names as unfinished, or "".
func UnfinishedStep(last task.Attempt) task.ID {
	return namedStep(last, unfinished().FindStringSubmatch(last.Error))
}

func namedStep(last task.Attempt, match []string) task.ID {
	m, err := ParseManifest(last.Steps)
	if match == nil || err != nil {
		return ""
	}
	for _, id := range m.IDs() {
		if id.Short() == match[1] {
			return id
		}
	}
	return ""
}
