package submitcmd

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A cronJob is a crontab's entry or a schedule, reduced to what identifies it.
type cronJob struct {
	Times, Command string
	Context        string // the variables, input and directory, in any fixed encoding
}

// matchJobs pairs the entries of a crontab with the schedules of its previous import, regardless of their
// order. For each entry, it returns the index of a schedule, or -1 if the entry is new.
func matchJobs(entries, schedules []cronJob) []int {
	matches, used := slices.Repeat([]int{-1}, len(entries)), make([]bool, len(schedules))
	entryCount, scheduleCount := countPrograms(entries), countPrograms(schedules)
	// The keys go from the strongest evidence to the weakest. A zero key matches nothing.
	for _, key := range []func(cronJob) cronJob{
		func(j cronJob) cronJob { return j },
		func(j cronJob) cronJob { return cronJob{Command: j.Command, Context: j.Context} },
		func(j cronJob) cronJob { return cronJob{Command: j.Command, Times: j.Times} },
		func(j cronJob) cronJob { return cronJob{Command: j.Command} },
		func(j cronJob) cronJob { return cronJob{Command: jobProgram(j.Command), Times: j.Times} },
		func(j cronJob) cronJob {
			if p := jobProgram(j.Command); entryCount[p] == 1 && scheduleCount[p] == 1 {
				return cronJob{Command: p}
			}
			return cronJob{}
		},
	} {
		free := make(map[cronJob][]int)
		for i, s := range schedules {
			if k := key(s); !used[i] && k != (cronJob{}) {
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

func countPrograms(jobs []cronJob) map[string]int {
	counts := make(map[string]int)
	for _, j := range jobs {
		counts[jobProgram(j.Command)]++
	}
	return counts
}

// jobProgram returns what a command runs: its programs, and the arguments that look like files. The
// entries "cd /srv && ./a" and "python b.py" are thus distinct from "cd /srv && ./c" and "python d.py".
func jobProgram(command string) string {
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

// nameWord converts text to a part of a schedule's name. The result may be empty.
func nameWord(text string) string {
	word := nonNameCharacters().ReplaceAllString(text, "-")
	return strings.Trim(word[:min(len(word), 24)], "-_")
}

// firstWord returns the first word of a command that is not a plain variable assignment. The
// rule must not change, because [isScheduleNameOf] recognizes stored schedules by it.
func firstWord(command string) string {
	return append(slices.DeleteFunc(strings.Fields(command), plainAssignment().MatchString), "")[0]
}

// baseName names an entry after its program. Names are public, so it never uses a part of an assignment.
func baseName(prefix, command string) string {
	program := firstWord(command)
	if strings.Contains(program, "=") {
		program = ""
		if calls := shellsyntax.Calls(command); len(calls) > 0 {
			program = calls[0][0]
		}
	}
	return nameAfter(prefix, program)
}

func nameAfter(prefix, program string) string {
	return prefix + "-" + cmp.Or(nameWord(path.Base(program)), "job")
}

// newScheduleName returns a name for an entry's schedule, and adds it to the taken names. If necessary, the name
// has a suffix such as -2.
func newScheduleName(prefix, command string, taken map[string]bool) string {
	base := baseName(prefix, command)
	name := base
	for n := 2; taken[name]; n++ {
		name = base + "-" + strconv.Itoa(n)
	}
	taken[name] = true
	return name
}

// isScheduleNameOf reports whether an import of any release could have chosen the name for the command.
func isScheduleNameOf(prefix, command, name string) bool {
	return slices.ContainsFunc([]string{baseName(prefix, command), nameAfter(prefix, firstWord(command))}, func(base string) bool {
		suffix, ok := strings.CutPrefix(name, base)
		return ok && numberSuffix().MatchString(suffix)
	})
}
