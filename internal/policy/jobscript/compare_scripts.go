package jobscript

import (
	"regexp"
	"slices"
)

// StartsLike reports whether two versions of a script have the same directives and the same command. The text of one
// version can then replace the other's in a task.
func (s Script) StartsLike(other Script, caller Caller) bool {
	job, err := s.Slurm(caller)
	otherJob, otherErr := other.Slurm(caller)
	if err != nil || otherErr != nil || (s.lateLine > 0) != (other.lateLine > 0) {
		return false
	}
	for _, use := range []*regexp.Regexp{pbsUse(), lsfUse()} { // Such a job receives further variables.
		if job != nil && use.Match(s.Text) != use.Match(other.Text) {
			return false
		}
	}
	same := func(a, b []Line) bool {
		return slices.EqualFunc(a, b, func(a, b Line) bool { return slices.Equal(a.Words, b.Words) })
	}
	for _, mark := range []string{pbsMark, lsfMark, "#$"} {
		if !same(s.foreignLines(mark), other.foreignLines(mark)) {
			return false
		}
	}
	return same(s.Lines, other.Lines) && same(s.Sbatch, other.Sbatch) && slices.Equal(s.Argv(job), other.Argv(otherJob))
}
