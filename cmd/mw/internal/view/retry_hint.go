package view

import (
	"fmt"

	"github.com/mwqueue/mw/task"
)

// RetryHint names the command that completes an array with failed elements. It includes the cancelled
// elements, because --max-fails cancels those that have not run.
func RetryHint(id task.ID, cancelled int) string {
	if cancelled > 0 {
		return fmt.Sprintf(`"mw retry %s.failed,cancelled" retries the failed and cancelled elements`, id.Short())
	}
	return fmt.Sprintf(`"mw retry %s.failed" retries the failed elements`, id.Short())
}
