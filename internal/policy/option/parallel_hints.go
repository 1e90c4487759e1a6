package option

import (
	"cmp"
	"slices"
	"strings"
)

// DelimiterHint is the advice for the option -d of GNU parallel and xargs.
const DelimiterHint = `in mw, -d means --detach; to split the input at commas, use: tr , '\n' | mw each …`

// synonyms maps the other spellings of GNU parallel's options to the flags of "mw each".
var synonyms = map[string]string{
	"--max-procs": "--jobs", "--max-replace-args": "--max-args", "--dryrun": "--dry-run", "--col-sep": "--colsep", "--xapply": "--link",
	"--halt-on-error": "--halt", "--jl": "--joblog", "--result": "--results", "--res": "--results", "--keeporder": "--keep-order",
	"--wd": "--workdir", "--work-dir": "--workdir", "--tempdir": "--tmpdir", "--slf": "--sshloginfile",
}

// CanonicalParallelFlag rewrites a word such as --max-procs=4 to the spelling that "mw each" defines.
func CanonicalParallelFlag(word string) string {
	name, _, _ := strings.Cut(word, "=")
	return cmp.Or(synonyms[name], name) + word[len(name):]
}

// hints maps options of GNU parallel and xargs that "mw each" lacks to advice.
var hints = []struct{ options, advice string }{
	{"d delimiter", DelimiterHint},
	{"pipe spreadstdin pipepart pipe-part block block-size blocksize recstart recend round-robin roundrobin round cat fifo tee shard bin group-by regexp rrs",
		"mw does not split stdin into blocks; split the file with split(1), and pass the parts as values"},
	{"ssh sshdelay onall nonall filter-hosts hostgroups M controlmaster", "run a worker on each machine, and select workers with -S or --on"},
	{"transferfile tf basefile bf trc cleanup", "use --input to send files, or --transfer to send each value"},
	{"return", "use --outputs to name the files, and --fetch to download them"},
	{"memfree memsuspend load noswap nice limit use-cpus-instead-of-cores", "reserve resources with --mem and --cpus"},
	{"L l max-lines", "each line is one value; use --colsep ' ' to split it into arguments, or -n to pass several lines to one command"},
	{"s max-chars x exit show-limits", "use -n to limit the number of values per command"},
	{"E eof", "cut the input before mw reads it, for example with sed"},
	{"tagstring tag-string ctagstring", "use --tag, which prefixes each line with the value"},
	{"csv", "use --rows"},
	{"skip-first-line", "use --header :"},
	{"trim", "--colsep trims white space"},
	{"shuf", "shuffle the input with shuf(1)"},
	{"filter", "filter the input before mw reads it"},
	{"plus rpl parens er extensionreplace bnr basenamereplace dnr dirnamereplace bner basenameextensionreplace seqreplace slotreplace",
		"mw has the replacement strings {} {.} {/} {//} {/.} {#} {%} and {N}; derive other strings in the shell"},
	{"arg-sep arg-file-sep", "the separators are always ::: and ::::"},
	{"process-slot-var", "the job slot is in MW_SLOT"},
	{"retry-failed", `use --resume-failed with the original command, or "mw resume"`},
	{"termseq term-seq", "use --grace"},
	{"semaphore id semaphorename fg bg wait st semaphoretimeout", `use "mw lock", or --detach and "mw wait"`},
	{"files outputasfiles output-as-files", "use --results"},
	{"sql sqlmaster sqlworker sqlandworker", `use "mw results -o csv"`},
	{"p interactive tty o open-tty tmux tmuxpane", "elements have no terminal; use --dry-run to check the commands first"},
	{"J profile", "set defaults in variables such as MW_EACH_JOBS"},
}

// ParallelHint returns advice for an option that "mw each" lacks, given without its dashes. A short option
// may include its value, as in L1. The result is "" if there is no specific advice.
func ParallelHint(option string) string {
	if len(option) > 1 && (option[1] < 'a' || option[1] > 'z') && option[1] != '-' {
		option = option[:1]
	}
	for _, h := range hints {
		if slices.Contains(strings.Fields(h.options), option) {
			return h.advice
		}
	}
	return ""
}
