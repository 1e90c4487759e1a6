package values

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// maxParts is the maximum number of comma-separated items that [ParseNumbers] accepts.
const maxParts = 1000

// ParseNumbers parses an array's element numbers: a range such as "0-99:10%8" (see
// [task.ParseArray]), or a list such as "1,5,9-12". For a list, the returned array spans all
// numbers from the lowest to the highest, and the chosen result holds the positions of the listed
// numbers. Only those elements run.
func ParseNumbers(text string) (a task.Array, chosen []array.Range, err error) {
	list, together, limited := strings.Cut(text, "%")
	if !strings.Contains(list, ",") {
		a, err = task.ParseArray(text)
		return a, nil, err
	}
	parts := strings.Split(list, ",")
	if len(parts) > maxParts {
		return a, nil, fmt.Errorf("%.60q has more than %d parts: put the numbers into a file and pass them to the command as values", text, maxParts)
	}
	for _, part := range parts {
		p, err := task.ParseArray(strings.TrimSpace(part))
		if err != nil {
			return a, nil, err
		}
		if p.Step > 1 {
			return a, nil, fmt.Errorf("%.60q: %s has a step, which is not allowed in a list", text, part)
		}
		chosen = append(chosen, array.Range{First: p.First, Last: p.Number(p.Count - 1)})
	}
	slices.SortFunc(chosen, func(a, b array.Range) int { return a.First - b.First })
	for i, r := range chosen[1:] {
		if last := chosen[i]; r.First <= last.Last {
			return a, nil, fmt.Errorf("%.60q contains %d twice", text, r.First)
		}
	}
	// Parse the enclosing range, together with any concurrency limit.
	whole := fmt.Sprintf("%d-%d", chosen[0].First, chosen[len(chosen)-1].Last)
	if limited {
		whole += "%" + together
	}
	if a, err = task.ParseArray(whole); err != nil {
		return a, nil, err
	}
	for i := range chosen {
		chosen[i].First -= a.First
		chosen[i].Last -= a.First
	}
	a.Chosen = true
	return a, chosen, nil
}
