package proc

import (
	"fmt"
	"maps"
	"math"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file carries a process's umask and soft resource limits to a command on another machine.
//
//	limits, err := CurrentUlimits().Select("STACK,NOFILE")
//	path, argv = limits.Wrap(path, argv) // on the other machine

// UlimitVariable is the variable in a job's spec that holds the submitter's [Ulimits]. The worker removes it.
const UlimitVariable = "MW_ULIMITS"

// Ulimits is a list such as "UMASK=18 STACK=8388608". The values are decimal. Unknown entries have no effect.
type Ulimits string

const umaskName = "UMASK"

// resources holds the limits by their names in Slurm.
var resources = map[string]int{
	"AS": unix.RLIMIT_AS, "CORE": unix.RLIMIT_CORE, "CPU": unix.RLIMIT_CPU, "DATA": unix.RLIMIT_DATA,
	"FSIZE": unix.RLIMIT_FSIZE, "MEMLOCK": unix.RLIMIT_MEMLOCK, "NOFILE": unix.RLIMIT_NOFILE,
	"NPROC": unix.RLIMIT_NPROC, "RSS": unix.RLIMIT_RSS, "STACK": unix.RLIMIT_STACK,
}

// PortableUlimits selects the limits that a submitter passes on by default. A login node's MEMLOCK would break RDMA, and
// NPROC counts the processes of all jobs that share an account.
const PortableUlimits = "AS,CORE,CPU,DATA,FSIZE,NOFILE,RSS,STACK"

// CurrentUlimits returns the limits that this process's children inherit. No other goroutine may create a file or a
// process during the first call.
func CurrentUlimits() Ulimits { return current() }

var current = sync.OnceValue(func() Ulimits {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	text := fmt.Sprintf("%s=%d", umaskName, mask)
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		if value, err := softLimit(resources[name]); err == nil {
			text += fmt.Sprintf(" %s=%d", name, value)
		}
	}
	return Ulimits(text)
})

func softLimit(resource int) (uint64, error) {
	if resource == unix.RLIMIT_NOFILE { // Go raises this limit, and restores it only for child processes.
		shell := exec.Command("/bin/sh", "-c", "ulimit -Sn")
		shell.Env = []string{}
		out, err := shell.Output()
		if err != nil {
			return 0, err
		}
		return strconv.ParseUint(strings.TrimSpace(string(out)), 10, 64)
	}
	var limit syscall.Rlimit
	err := syscall.Getrlimit(resource, &limit)
	if limit.Cur >= math.MaxInt64 { // Systems differ in their value for "unlimited".
		return math.MaxUint64, err
	}
	return limit.Cur, err
}

// Select returns the umask and the limits that a value of Slurm's --propagate names. An empty list means all.
func (l Ulimits) Select(list string) (Ulimits, error) {
	names := strings.Split(strings.ReplaceAll(strings.ToUpper(list), "RLIMIT_", ""), ",")
	if list == "" || slices.Equal(names, []string{"ALL"}) {
		return l, nil
	}
	for _, name := range names {
		if _, ok := resources[name]; !ok && name != "NONE" {
			known := strings.Join(slices.Sorted(maps.Keys(resources)), ",")
			return "", fmt.Errorf("--propagate is %.40q, want ALL, NONE or some of %s", list, known)
		}
	}
	kept := slices.DeleteFunc(strings.Fields(string(l)), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return name != umaskName && !slices.Contains(names, name)
	})
	return Ulimits(strings.Join(kept, " ")), nil
}

// apply sets the limits of this process. As in Slurm, the hard limits cap the values.
func (l Ulimits) apply() error {
	for entry := range strings.FieldsSeq(string(l)) {
		name, text, _ := strings.Cut(entry, "=")
		value, err := strconv.ParseUint(text, 10, 64)
		if resource, ok := resources[name]; ok && err == nil {
			var limit syscall.Rlimit
			if err = syscall.Getrlimit(resource, &limit); err == nil {
				limit.Cur = min(value, limit.Max)
				err = syscall.Setrlimit(resource, &limit)
			}
		} else if name == umaskName && err == nil {
			syscall.Umask(int(value & 0o777))
		}
		if err != nil {
			return fmt.Errorf("set the limit %.40s: %w", entry, err)
		}
	}
	return nil
}
