package guard

import (
	"iter"
	"os"
	"slices"
	"strings"
	"time"
)

// tagOf returns the tag in an environment, or "" if it has none. A tag consists of the MW_WORKER
// and MW_FENCE entries, and identifies the processes of one command. Descendants inherit it even if
// they change their process group or session.
func tagOf(environ iter.Seq[string]) string {
	var instance, fence string
	for entry := range environ {
		switch {
		case strings.HasPrefix(entry, "MW_WORKER="):
			instance = entry
		case strings.HasPrefix(entry, "MW_FENCE="):
			fence = entry
		}
	}
	if instance == "" || fence == "" {
		return ""
	}
	return instance + " " + fence
}

// processTag returns the tag of a process, or "" if it has none. See processEnviron for the unsure result.
func processTag(pid int) (tag string, unsure bool) {
	environ, unsure := processEnviron(pid)
	return tagOf(slices.Values(environ)), unsure
}

// An identity distinguishes the commands that share a tag, because one transaction has assigned them.
type identity struct{ tag, task, index string }

func identityOf(environ []string) identity {
	id := identity{tag: tagOf(slices.Values(environ))}
	for _, entry := range environ {
		switch name, value, _ := strings.Cut(entry, "="); name {
		case "MW_TASK_ID":
			id.task = value
		case "MW_INDEX":
			id.index = value
		}
	}
	return id
}

// instanceOf returns the worker instance in a tag, or "" for an empty tag.
func instanceOf(tag string) string {
	entry, _, _ := strings.Cut(tag, " MW_FENCE=")
	return strings.TrimPrefix(entry, "MW_WORKER=")
}

// KillInstances kills every process on the machine that descends from a command of the given worker
// instances, and returns the number killed. Use it after the instances' workers and guards have
// died. It only works on Linux.
func KillInstances(instances []string) int {
	return killTagged(func(tag string) bool {
		instance := instanceOf(tag)
		return instance != "" && slices.Contains(instances, instance)
	})
}

// killAll scans at most killRounds times. The pause between scans doubles up to maxKillPause, for a
// total of about a quarter of a second.
const (
	killRounds   = 10
	minKillPause = 5 * time.Millisecond
	maxKillPause = 8 * minKillPause
)

// killTagged kills every process, except this one, whose tag matches. It returns the number killed.
func killTagged(match func(tag string) bool) int {
	return killAll(func(pid int) (killed, unsure bool) { return killIfTagged(pid, match) })
}

// killAll calls the kill function for every process on the machine except this one, and returns the
// number killed. It repeats the scan as long as the function returns killed or unsure, because a
// process that is in exec may show its tag later.
func killAll(kill func(pid int) (killed, unsure bool)) int {
	killed := make(map[int]bool)
	pause := minKillPause
	for range killRounds {
		again := false
		for _, pid := range processes() {
			if pid == os.Getpid() {
				continue
			}
			dies, unsure := kill(pid)
			if dies {
				killed[pid] = true
			}
			again = again || dies || unsure
		}
		if !again {
			break
		}
		time.Sleep(pause)
		pause = min(2*pause, maxKillPause)
	}
	return len(killed)
}

// killIfTagged kills a process if its tag matches. The unsure result is true if the process may
// show a tag later.
func killIfTagged(pid int, match func(tag string) bool) (killed, unsure bool) {
	matches := func() bool {
		var tag string
		tag, unsure = processTag(pid)
		return tag != "" && match(tag)
	}
	if !matches() {
		return false, unsure
	}
	return killIf(pid, matches) == nil, unsure
}

// Inherited returns the named entries of this process's environment. Commands, guards and sentinels
// inherit no other variables, which may hold secrets.
func Inherited(names ...string) []string {
	var kept []string
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); slices.Contains(names, name) {
			kept = append(kept, entry)
		}
	}
	return kept
}
