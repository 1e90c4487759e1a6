package step

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// The pause between two searches for MPI libraries is a tenth of the rank's age, within these limits.
const (
	minSearchPause = 10 * time.Millisecond
	maxSearchPause = 10 * time.Second
)

// wait waits for the rank's exit. With findsMPI, it also searches the rank for MPI libraries. The executable
// does not reveal them if it is an interpreter or a wrapper, or links MPI through another library.
func (p *process) wait(findsMPI bool) Exit {
	exited, libraries := make(chan struct{}), make(chan []string, 1)
	if findsMPI {
		pid := p.cmd.Process.Pid
		go func() { libraries <- awaitMPILibraries(pid, exited) }()
	} else {
		libraries <- nil
	}
	_ = p.cmd.Wait()
	close(exited)
	exit := exitOf(p.cmd.ProcessState)
	exit.MPILibraries = <-libraries
	return exit
}

// awaitMPILibraries searches a process tree repeatedly, until the exited channel is closed.
func awaitMPILibraries(root int, exited <-chan struct{}) (paths []string) {
	for began := time.Now(); ; {
		select {
		case <-exited:
			return paths
		case <-time.After(min(max(time.Since(began)/10, minSearchPause), maxSearchPause)):
		}
		for _, p := range proc.Walk(nil, root) {
			maps, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", p.PID))
			paths = append(paths, mpiLibrariesIn(string(maps))...)
		}
		slices.Sort(paths)
		paths = slices.Compact(paths)
	}
}

// mpiLibrariesIn returns the files named libmpi* in a process's memory map.
func mpiLibrariesIn(maps string) (paths []string) {
	for line := range strings.Lines(maps) {
		_, path, _ := strings.Cut(strings.TrimSpace(line), " /")
		if strings.HasPrefix(filepath.Base(path), "libmpi") {
			paths = append(paths, "/"+path)
		}
	}
	return paths
}
