package notation

import (
	"fmt"
	"strconv"
	"strings"
)

// CompressCounts formats one number per host as in SLURM_TASKS_PER_NODE: 2, 2, 1 becomes "2(x2),1".
func CompressCounts(counts []int) string {
	var runs []string
	for len(counts) > 0 {
		n := 1
		for n < len(counts) && counts[n] == counts[0] {
			n++
		}
		run := strconv.Itoa(counts[0])
		if n > 1 {
			run += fmt.Sprintf("(x%d)", n)
		}
		runs, counts = append(runs, run), counts[n:]
	}
	return strings.Join(runs, ",")
}
