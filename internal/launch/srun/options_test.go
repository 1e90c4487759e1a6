package srun

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/task"
)

var update = flag.Bool("update", false, "rewrite the manual's table of options")

// allocationOptions lists the options that srun(1) and salloc(1) share in Slurm 22.05.
const allocationOptions = `account acctg-freq bb bbf begin chdir cluster-constraint clusters comment constraint container contiguous
	core-spec cores-per-socket cpu-freq cpus-per-gpu cpus-per-task deadline delay-boot dependency distribution exclude exclusive
	extra-node-info gid gpu-bind gpu-freq gpus gpus-per-node gpus-per-socket gpus-per-task gres gres-flags help hint hold immediate
	job-name licenses mail-type mail-user mcs-label mem mem-bind mem-per-cpu mem-per-gpu mincpus network nice no-kill nodefile nodelist
	nodes ntasks ntasks-per-core ntasks-per-gpu ntasks-per-node ntasks-per-socket overcommit oversubscribe partition power prefer
	priority profile qos quiet reboot reservation signal sockets-per-node spread-job switches thread-spec threads-per-core time time-min
	tmp uid usage use-min-nodes verbose version wckey x11 `

func TestEveryOptionOfSlurmIsListed(t *testing.T) {
	for context, names := range map[OptionContext]string{
		InJob: allocationOptions + `accel-bind bcast bcast-exclude compress cpu-bind disable-status epilog error exact
			export het-group input jobid kill-on-bad-exit label mpi msg-timeout multi-prog no-allocate open-mode output overlap preserve-env
			prolog propagate pty quit-on-interrupt relative resv-ports send-libs slurmd-debug task-epilog task-prolog test-only threads
			unbuffered wait`,
		Salloc:   allocationOptions + `bell get-user-env kill-command no-bell no-shell wait-all-nodes`,
		Scontrol: `all clusters details federation future help hide local oneliner quiet sibling uid verbose version`,
	} {
		all, seen := SlurmOptions(context), make(map[string]bool)
		for _, o := range all {
			if seen[o.Name] || o.Letter != "" && seen[o.Letter] {
				t.Errorf("context %d lists --%s or its letter twice", context, o.Name)
			}
			seen[o.Name], seen[o.Letter] = true, true
		}
		for name := range strings.FieldsSeq(names) {
			if !seen[name] {
				t.Errorf("context %d lacks --%s", context, name)
			}
		}
	}
}

// describeJob returns the flags and variables of the job that sbatch would submit.
func describeJob(t *testing.T, args ...string) string {
	in, err := jobscript.ParseInvocation(args, func(string) (string, bool) { return "", false })
	if err != nil {
		t.Fatal(err)
	}
	job, err := in.Job(jobscript.Script{}, jobscript.Caller{})
	if err != nil || len(job.Ignored) > 0 {
		t.Fatalf("%q: job %+v, error %v", args, job, err)
	}
	return fmt.Sprint(job.Flags, job.Variables(task.Spec{}, 0, jobscript.Caller{}))
}

// commandSource returns the code that applies the options with a direct effect.
func commandSource(t *testing.T, context OptionContext) (source string) {
	const commands = "../../../cmd/mw/internal/slurmcmd/"
	patterns := map[OptionContext][]string{
		InJob:      {"*.go", commands + "srun*.go"},
		OutsideJob: {"*.go", commands + "srun*.go"},
		Salloc:     {commands + "salloc*.go", commands + "srun.go"},
		Scontrol:   {commands + "scontrol*.go"},
	}[context]
	for _, pattern := range append(patterns, commands+"slurm.go") {
		files, _ := filepath.Glob(pattern)
		for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			source += string(text)
		}
	}
	return source
}

func TestEveryOptionWorksOrIsReported(t *testing.T) {
	samples := map[string]string{
		"begin": "now+60", "constraint": "fast", "distribution": "cyclic", "gres": "gpu:1", "mail-type": "BEGIN,END", "open-mode": "append",
		"signal": "USR1@9", "tres-bind": "gres/gpu:closest",
	}
	base := []string{"--ntasks=4", "--mail-type=FAIL"} // Some options only modify these.
	for context := range Scontrol + 1 {
		source := commandSource(t, context)
		for _, o := range SlurmOptions(context) {
			word := "--" + o.Name
			if o.NeedsValue {
				word += "=" + map[bool]string{true: samples[o.Name], false: "7"}[samples[o.Name] != ""]
			}
			line, err := parse(context, []string{word})
			effect, warning := o.Effect(context), OptionWarning(context, line.Settings)
			if (err != nil) != (effect == EffectRefused) || strings.Contains(warning, word) != (effect == EffectIgnored) {
				t.Errorf("%s in context %d has the effect %d, but the error %v and the warning %q", word, context, effect, err, warning)
			}
			if effect&EffectDirect != 0 && !strings.Contains(source, `"`+o.Key()+`"`) {
				t.Errorf("%s in context %d: no code reads the option", word, context)
			}
			// The sbatch command applies --propagate when it submits the job.
			if effect&EffectJob != 0 && o.Name != "propagate" && describeJob(t, slices.Concat(base, line.JobArgs)...) == describeJob(t, base...) {
				t.Errorf("%s in context %d does not change the job", word, context)
			}
		}
	}
}

func TestOptionValues(t *testing.T) {
	for word, want := range map[string]string{
		"--cpu-bind=none":             "",
		"--cpu_bind=cores":            "--cpu_bind=cores",
		"--clusters=mw":               "",
		"--gres=gpu:a100:2":           "",
		"--gres=gpu:1,fpga:1":         "a part of --gres",
		"--distribution=block:cyclic": "a part of --distribution",
		"--tres-bind=gres/nic:none":   "a part of --tres-bind",
		"--wait=+5":                   "",
		"--immediate=2000000000":      "",
		"--no-":                       "--no-kill",
		"--wait=soon":                 "want a number of seconds",
		"--immediate=-1":              "want a number of seconds",
		"--open-mode=read":            "want append or truncate",
		"--kill-on-bad-exit=off":      "want 0 or 1",
	} {
		line, err := Parse([]string{word})
		got := OptionWarning(InJob, line.Settings)
		if err != nil {
			t.Errorf("%s: %v", word, err)
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", word, got, want)
		}
	}
}

func TestInvalidTasksPerGPU(t *testing.T) {
	job := &step.Job{Nodes: []step.Node{{Name: "n1", CPUs: 4}}, GPUs: 2}
	for args, want := range map[string]struct {
		tasks     int // 0 if the step fails
		isIgnored bool
	}{
		"--ntasks-per-gpu=2":                 {4, false},
		"--ntasks-per-gpu=":                  {1, true},
		"--ntasks-per-gpu=x --gpu-bind=none": {1, true},
		"--ntasks-per-gpu=x":                 {0, false},
	} {
		line, err := Parse(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}
		s, warning, err := newShape(line, func(string) string { return "" }, job)
		if err != nil {
			s.tasks = 0
		}
		if s.tasks != want.tasks || strings.Contains(warning, "--ntasks-per-gpu") != want.isIgnored {
			t.Errorf("%s: %d tasks, warning %q, error %v; want %+v", args, s.tasks, warning, err, want)
		}
	}
}

func TestOptionsPage(t *testing.T) {
	const page, header = "../../../docs/reference/slurm-options.md", "| Option | `srun` in a job | `srun` outside a job | `salloc` | `scontrol` |\n|---|---|---|---|---|\n"
	words := map[OptionEffect]string{EffectAlways: "default", EffectIgnored: "ignored", EffectRefused: "refused"}
	cells := make(map[string][4]string)
	for context := range Scontrol + 1 {
		for _, o := range SlurmOptions(context) {
			row := cells[o.Name]
			if row[context] = words[o.Effect(context)]; row[context] == "" {
				row[context] = "works"
			}
			cells[o.Name] = row
		}
	}
	var rows []string
	for name, row := range cells {
		rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", name, strings.Join(row[:], " | ")))
	}
	slices.Sort(rows)
	text, err := os.ReadFile(page)
	intro, table, _ := strings.Cut(string(text), header)
	if want := strings.Join(rows, ""); *update && err == nil {
		err = os.WriteFile(page, []byte(intro+header+want), 0o644)
	} else if table != want {
		t.Errorf("%s is outdated: run go test ./internal/launch/srun -run OptionsPage -update", page)
	}
	if err != nil {
		t.Fatal(err)
	}
}
