package servercmd

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnThreadsUsesDifferentThreads(t *testing.T) {
	var mu sync.Mutex
	threads := make(map[int]bool)
	onThreads(20, func() {
		mu.Lock()
		defer mu.Unlock()
		threads[unix.Gettid()] = true
	})
	if len(threads) != 20 {
		t.Errorf("20 calls ran on %d threads", len(threads))
	}
}

func TestCalmMonitorRestoresTheSlackOfOtherThreads(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	before := threadsBySlack(t)
	calmMonitor()
	after := threadsBySlack(t)
	if after[monitorSlack] == 0 {
		if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_GETPID, 0, 0, 0); errno == unix.ENOTSUP {
			t.Skip("a build with cgo cannot change the slack of all threads")
		}
		t.Errorf("no thread has the monitor's slack: %v", after)
	}
	for slack, n := range before {
		if slack < monitorSlack && after[slack] < n {
			t.Errorf("the number of threads with a slack of %v fell from %d to %d", slack, n, after[slack])
		}
	}
}

// threadsBySlack counts the threads of this process by their timer slack.
func threadsBySlack(t *testing.T) map[time.Duration]int {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	counts := make(map[time.Duration]int)
	for _, thread := range threads {
		text, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if os.IsPermission(err) {
			t.Skip("reading the slack of another thread needs CAP_SYS_NICE")
		}
		if slack, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil { // the thread may have exited
			counts[time.Duration(slack)]++
		}
	}
	return counts
}
