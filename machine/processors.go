package machine

import (
	"os"
	"runtime"
)

// ShareProcessors sets GOMAXPROCS to a quarter of the CPUs, but at least 1, unless the environment
// variable GOMAXPROCS is set. It is for masters and workers, which do little work per task and
// should leave the CPUs to the commands. Their goroutines wake each other often, and waking another
// CPU each time doubles their CPU time per task.
func ShareProcessors() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(share(runtime.GOMAXPROCS(0)))
	}
}

func share(processors int) int { return max(processors/4, 1) }

// CalmRuntime does nothing. It is kept for compatibility.
func CalmRuntime(standalone bool) {}
