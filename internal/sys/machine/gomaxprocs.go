package machine

import (
	"os"
	"runtime"
)

// ShareProcessors sets GOMAXPROCS to a quarter of the CPUs, but at least 1, unless the environment
// variable GOMAXPROCS is set.
//
// Masters and workers call it. They do little work per task and should leave the CPUs to the tasks'
// commands. Their goroutines also wake each other often, and waking another CPU each time would
// double their CPU time per task. "mw master" lifts the limit while it is busy.
func ShareProcessors() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(share(runtime.GOMAXPROCS(0)))
	}
}

func share(processors int) int { return max(processors/4, 1) }
