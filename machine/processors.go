package machine

import (
	"os"
	"runtime"
)

// ShareProcessors has the Go runtime run this process on a quarter of the processors, at least on one,
// unless the variable GOMAXPROCS says how many. It is for masters and workers, which do little for each task
// and leave the machine to its commands: their goroutines wake each other, and when that wakes another
// processor each time, a task takes them twice the processor time.
func ShareProcessors() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(share(runtime.GOMAXPROCS(0)))
	}
}

func share(processors int) int { return max(processors/4, 1) }

// CalmRuntime does nothing. It is kept for compatibility.
func CalmRuntime(standalone bool) {}
