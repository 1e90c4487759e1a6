package machine

import (
	"os"
	"runtime"

	"github.com/mwqueue/mw/internal/sysmon"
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

// CalmRuntime is for a server, which waits for its disk after each few requests: it has the Go runtime's monitor look
// around less often, see [sysmon.Calm], and runs one thread more than there are processors, for the one that waits. It
// does nothing if the variable GOMAXPROCS says how many there are to be.
//
// A standalone server on two processors gets no third thread: one writes and answers, one reads requests, and a third
// would only take turns with them. While a snapshot is written, a read may wait for a sync then.
func CalmRuntime(standalone bool) {
	if os.Getenv("GOMAXPROCS") == "" && sysmon.Calm() {
		runtime.GOMAXPROCS(serverThreads(runtime.GOMAXPROCS(0), standalone))
	}
}

func serverThreads(processors int, standalone bool) int {
	if standalone && processors == 2 {
		return 2
	}
	return processors + 1
}
