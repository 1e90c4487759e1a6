package crontab

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
)

// A Job is a crontab's entry or a schedule, reduced to what identifies it.
type Job struct {
	Times, Command string
	Context        string // the variables, input and directory, in any fixed encoding
}

// Match pairs the entries of a crontab with the schedules of its previous import, regardless of their
// order. For each entry, it returns the index of a schedule, or -1 if the entry is new.
func Match(entries, schedules []Job) []int {
	matches, used := slices.Repeat([]int{-1}, len(entries)), make([]bool, len(schedules))
	entryCount, scheduleCount := countPrograms(entries), countPrograms(schedules)
	// The keys go from the strongest evidence to the weakest. A zero key matches nothing.
	for _, key := range []func(Job) Job{
		func(j Job) Job { return j },
		func(j Job) Job { return Job{Command: j.Command, Context: j.Context} },
		func(j Job) Job { return Job{Command: j.Command, Times: j.Times} },
		func(j Job) Job { return Job{Command: j.Command} },
		func(j Job) Job { return Job{Command: program(j.Command), Times: j.Times} },
		func(j Job) Job {
			if p := program(j.Command); entryCount[p] == 1 && scheduleCount[p] == 1 {
				return Job{Command: p}
			}
			return Job{}
		},
	} {
		free := make(map[Job][]int)
		for i, s := range schedules {
			if k := key(s); !used[i] && k != (Job{}) {
				free[k] = append(free[k], i)
			}
		}
		for i, e := range entries {
			if k := key(e); matches[i] < 0 && len(free[k]) > 0 {
				matches[i], free[k] = free[k][0], free[k][1:]
				used[matches[i]] = true
			}
		}
	}
	return matches
}

func countPrograms(jobs []Job) map[string]int {
	counts := make(map[string]int)
	for _, j := range jobs {
		counts[program(j.Command)]++
	}
	return counts
}

// program returns what a command runs: its programs, and the arguments that look like files. The
// entries "cd /srv && ./a" and "python b.py" are thus distinct from "cd /srv && ./c" and "python d.py".
func program(command string) string {
	var words []string
	for _, call := range shellsyntax.Calls(command) {
		words = append(words, call[0])
		for _, arg := range call[1:] {
			if strings.Contains(arg, "/") || scriptName().MatchString(arg) {
				words = append(words, arg)
			}
		}
	}
	return strings.Join(words, " ")
}

var (
	scriptName        = lazyregexp.New(`\.[a-z]+$`)
	nonNameCharacters = lazyregexp.New(`[^A-Za-z0-9_]+`)
	plainAssignment   = lazyregexp.New(`^[A-Za-z_]\w*=[\w./:=,@%+-]*$`)
	numberSuffix      = lazyregexp.New(`^(-[0-9]+)?$`)
)

// NameWord converts text to a part of a schedule's name. The result may be empty.
func NameWord(text string) string {
	word := nonNameCharacters().ReplaceAllString(text, "-")
	return strings.Trim(word[:min(len(word), 24)], "-_")
}

// baseName names an entry after the first word of its command that is not a variable assignment. The
// rule must not change, because [HasName] recognizes stored schedules by it.
func baseName(prefix, command string) string {
	words := slices.DeleteFunc(strings.Fields(command), plainAssignment().MatchString)
	return prefix + "-" + cmp.Or(NameWord(path.Base(append(words, "")[0])), "job")
}

// NewName returns a name for an entry's schedule, and adds it to the taken names. If necessary, the name
// has a suffix such as -2.
func NewName(prefix, command string, taken map[string]bool) string {
	base := baseName(prefix, command)
	name := base
	for n := 2; taken[name]; n++ {
		name = base + "-" + strconv.Itoa(n)
	}
	taken[name] = true
	return name
}

// HasName reports whether [NewName] could have returned the name for the command.
func HasName(prefix, command, name string) bool {
	suffix, ok := strings.CutPrefix(name, baseName(prefix, command))
	return ok && numberSuffix().MatchString(suffix)
}
