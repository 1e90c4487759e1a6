package taskcmd

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/ops"
)

// maxInterruptionLines is the number of an array's interruptions that "mw status" prints as text.
const maxInterruptionLines = 20

// interruptionLines formats the newest interruptions of an array's elements.
func interruptionLines(t ops.Details) (lines []string) {
	shown := t.Interruptions[max(0, len(t.Interruptions)-maxInterruptionLines):]
	if earlier := t.InterruptionsOmitted + len(t.Interruptions) - len(shown); earlier > 0 {
		lines = append(lines, fmt.Sprintf("%d earlier interruptions are not shown", earlier))
	}
	for _, i := range shown {
		line := fmt.Sprintf("%s on %s at %s (%s)", i.Elements, i.Worker, i.Ended.Local().Format(time.TimeOnly), i.How)
		if repeats := i.Repeats(); repeats != "" {
			line += ", " + repeats
		}
		lines = append(lines, line)
	}
	return lines
}

// interruptedCell describes an element's last interruption for a table. It is empty if there was none.
func interruptedCell(e ops.Element) string {
	n := len(e.Interruptions)
	if n == 0 {
		return ""
	}
	last := e.Interruptions[n-1]
	text := fmt.Sprintf("on %s (%s)", last.Worker, last.How)
	if n > 1 {
		return fmt.Sprintf("%d times, last %s", n, text)
	}
	return text
}
