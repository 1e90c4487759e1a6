package slurm

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// cmd/mw has a differential test that compares the output formats with those of Slurm itself.

var now = time.Date(2027, 1, 20, 12, 0, 0, 0, time.Local)

func TestParseOptions(t *testing.T) {
	for line, want := range map[string]string{
		"-nu ada --job 1,2 -j3_[4,5] x": "true [ada] [1 2 3_[4,5]] [x]",
		"x --user=a -- -n":              "false [a] [] [x -n]",
		"--no":                          "option '--no' is ambiguous",
		"--noheader=1":                  "option '--noheader' does not allow an argument",
		"-u":                            "option '-u' requires an argument",
		"-n1":                           "unknown or unsupported option '-1'",
	} {
		o, err := ParseOptions(SacctOptions, strings.Fields(line))
		got := fmt.Sprint(o.Has("noheader"), o.List("user"), o.List("jobs"), o.Args)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}

func TestParseJobID(t *testing.T) {
	for text, want := range map[string]string{
		"42": "42[]", "42.batch": "42[]", "42_7": "42[7]", "42_[1-3,7%2]": "42[1-3 7]", "42_*": "42[]",
		"42000000007": "42[7]", "0000000003": "0[3]", "1000000003": "1000000003[] 1[3]",
		"": "", "-1": "", "x": "", "42_": "", "42_failed": "", "task-0000000042": "",
	} {
		readings, err := ParseJobID(text)
		var got []string
		for _, id := range readings {
			got = append(got, fmt.Sprintf("%s%v", id.Task.Short(), id.ElementRanges()))
		}
		if strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("ParseJobID(%q) = %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestParseTime(t *testing.T) {
	for text, want := range map[string]string{
		"now": "2027-01-20T12:00:00", "now-2days": "2027-01-18T12:00:00", "now+90": "2027-01-20T12:01:30",
		"16:00": "2027-01-20T16:00:00", "3:30 AM": "2027-01-21T03:30:00", "midnight": "2027-01-21T00:00:00", "tomorrow 00:00": "2027-01-21T00:00:00",
		"2026-03-04T05:06": "2026-03-04T05:06:00", "03/04/26-05:06:07": "2026-03-04T05:06:07", "0304": "2027-03-04T00:00:00",
		"": "", "soon": "", "now+1fortnight": "", "now+999999999weeks": "",
	} {
		got, err := ParseTime(text, now, true)
		if (err != nil) != (want == "") || err == nil && got.Format(timeLayout) != want {
			t.Errorf("ParseTime(%q) = %v, %v; want %s", text, got, err, want)
		}
	}
}

// Tools treat states that they do not know as successes, so only "done" may become COMPLETED.
func TestStates(t *testing.T) {
	for phase, want := range map[string]State{
		"waiting": Pending, "held": Pending, "assigned": Pending, "running": Running, "cancelling": Completing, "done": Completed, "failed": Failed,
		"timed_out": Timeout, "cancelled": Cancelled, "skipped": Cancelled, "lost": NodeFail, "dead": NodeFail, "expired": Deadline, "hand-written": Failed,
	} {
		if got := stateOf(phase, task.Attempt{}); got != want {
			t.Errorf("%s is %s, want %s", phase, got, want)
		}
	}
}

func TestExitCodeOfAStoppedAttempt(t *testing.T) {
	for _, exit := range []int{143, 0} { // The API omits the code.
		j := Job{State: Cancelled, Last: task.Attempt{Exit: exit, Signal: "SIGTERM"}}
		if code, signal := j.ExitCode(); code != 0 || signal != 15 {
			t.Errorf("with the code %d: got %d:%d, want 0:15", exit, code, signal)
		}
	}
}

func sampleJobs() []Job {
	view := func(n task.Seq, state string, spec task.Spec, last task.Attempt) *ops.Task {
		return new(ops.NewTask(submit.Task{ID: n.TaskID(), State: state, Spec: spec, Last: last, Submitted: now.Add(-time.Hour), Ended: last.Ended}, now))
	}
	sweep := view(8, submit.StateWaiting, task.Spec{Name: "two\nlines", Array: &task.Array{First: 10, Step: 10, Count: 5, Together: 1}}, task.Attempt{})
	return []Job{
		NewGroupJob(sweep, []array.Range{{First: 1, Last: 4}}),
		NewElementJob(sweep, 0, ops.Element{State: submit.StateRunning, Worker: "w1-0123abcd", Progress: &task.Progress{Started: now.Add(-25 * time.Hour)}}),
		NewJob(view(7, "failed", task.Spec{Name: "big", Needs: task.Amounts{task.Memory: 1 << 30}}, task.Attempt{
			Worker: "w2-0123abcd", Started: now.Add(-time.Minute), Ended: now, Exit: 137, Signal: "SIGKILL", Error: "used more than its --mem 1G", CPUMillis: 61500, PeakMemory: 1 << 30,
		})),
	}
}

// format runs squeue, sacct or sinfo on sample data.
func format(command string, args []string) (string, error) {
	o, err := ParseOptions(map[string]string{"squeue": SqueueOptions, "sacct": SacctOptions, "sinfo": SinfoOptions}[command], args)
	if err != nil {
		return "", err
	}
	switch command {
	case "squeue":
		s, err := NewSqueue(o, "ada", "")
		return s.Format(slices.DeleteFunc(sampleJobs(), func(j Job) bool { return !s.Matches(j) }), now), err
	case "sacct":
		s, err := NewSacct(o, "ada", "", now)
		return s.Format(sampleJobs(), now), err
	}
	node := func(name, state string, busy int, queues ...string) Node {
		return Node{ops.Worker{Instance: name, Name: name, State: state, Slots: 4, Queues: queues, Offers: task.Amounts{task.GPUs: int64(len(queues))}}, busy}
	}
	s, err := NewSinfo(o, "")
	return s.Format(Cluster{Nodes: []Node{node("n1", ops.WorkerAlive, 0), node("n2", ops.WorkerAlive, 0), node("n3", ops.WorkerDrained, 1, "gpu")}}, now), err
}

func TestFormats(t *testing.T) {
	for line, want := range map[string]string{
		"squeue -h -o %i|%j|%t|%M|%R":  "8_[20-50:10%1]|two lines|PD|0:00|(Resources)\n8_10|two lines|R|1-01:00:00|w1\n",
		"squeue -h -r -t pd -o %i":     "8_20\n8_30\n8_40\n8_50\n",
		"squeue -h -t all -S -i -o %t": "PD\nR\nOOM\n",
		"sacct -Pn -o jobidraw,state,exitcode,totalcpu,maxrss,reqmem": "7|OUT_OF_MEMORY|0:9|01:01.500||1G\n7.batch|OUT_OF_MEMORY|0:9|01:01.500|1048576K|\n" +
			"8000000010|RUNNING|0:0|00:00:00||0K\n8000000010.batch|RUNNING|0:0|00:00:00||\n8|PENDING|0:0|00:00:00||0K\n",
		"sacct -Pn -j 7.batch -o jobid": "7.batch\n",
		"sacct -XPn -S now+1 -o jobid":  "8_10\n8_[20-50:10%1]\n",
		"sinfo -h -o %P|%t|%N|%G|%C":    "default*|idle|n[1-2]|(null)|0/8/0/8\ngpu|idle|n[1-2]|(null)|0/8/0/8\ngpu|drng|n3|gpu:1|1/0/3/4\n",
		"sinfo -h -o %D":                "3\n",
	} {
		words := strings.Fields(line)
		if got, err := format(words[0], words[1:]); got != want || err != nil {
			t.Errorf("%s:\n%s%v, want\n%s", line, got, err, want)
		}
	}
}

func TestRelativeTimeLimit(t *testing.T) {
	for arg, want := range map[string]string{
		"TimeLimit=+10": "1h10m0s", "timelimit+=1-0": "25h0m0s", "TimeLimit=-2": "58m0s", "TimeLimit-=30": "30m0s", "TimeLimit=10": "10m0s",
		"TimeLimit=-60": "is only 01:00:00", "TimeLimit=+UNLIMITED": "needs an amount", "TimeLimit=+": "want minutes",
		"TimeLimit=": "want minutes", "TimeLimit-=1": "59m0s", "TimeLimit=-1:00": "59m0s",
	} {
		var e task.Edit
		settings, _, err := ParseSettings([]string{"JobId=1", arg})
		if err == nil {
			e, err = JobEdit(settings, time.Hour, time.Now())
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = time.Duration(*e.Timeout).String()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", arg, got, want)
		}
	}
	if _, err := JobEdit(map[string]string{"timelimit": "+10"}, 0, time.Now()); err == nil {
		t.Error("a job without a time limit accepted +10")
	}
}

func TestUpdateWarnings(t *testing.T) {
	for _, tt := range []struct {
		args, warning string
		want          task.Edit
	}{
		{"TimeLimit=-1", "TimeLimit=UNLIMITED to remove the limit, or TimeLimit-=1", task.Edit{Timeout: new(task.Duration(0))}},
		{"TimeLimit=UNLIMITED", "", task.Edit{Timeout: new(task.Duration(0))}},
		{"TimeLimit=-1 TimeLimit-=1", "", task.Edit{Timeout: new(task.Duration(59 * time.Minute))}},
		{"TimeLimit= TimeLimit=5", "", task.Edit{Timeout: new(task.Duration(5 * time.Minute))}},
		{"Partition=a,b", "only one: b", task.Edit{Queue: "a"}},
		{"Partition=a,", "", task.Edit{Queue: "a"}},
		{"Partition=", "the default partition", task.Edit{Queue: task.DefaultQueue}},
		{"Nice=", "Nice=100", task.Edit{Priority: new(-1)}},
	} {
		settings, warnings, err := ParseSettings(strings.Fields("JobId=1 " + tt.args))
		if got := strings.Join(warnings, "\n"); err != nil || !strings.Contains(got, tt.warning) || tt.warning == "" && got != "" {
			t.Errorf("%s: warnings %q, error %v; want %q", tt.args, got, err, tt.warning)
		}
		if got, err := JobEdit(settings, time.Hour, time.Now()); err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: edit %+v, error %v; want %+v", tt.args, got, err, tt.want)
		}
	}
}

func TestScontrolAbbreviations(t *testing.T) {
	for word, want := range map[string]string{"--h": "help", "--u": "usage", "--hi": "hide", "--cluster=mw": "clusters"} {
		if o, _, err := ParseScontrol([]string{word}); err != nil || !o.Has(want) {
			t.Errorf("%s: options %+v, error %v; want --%s", word, o, err, want)
		}
	}
}

func FuzzCommandLines(f *testing.F) {
	for _, line := range []string{"-o %.10i%%%j -S -t,i", "-O jobid:.3x -t all", "-o state%-3,jobid -S 0304 -j 1_[2-3]", "--array=1-9:2 -t 1-2 -b noon --wrap x"} {
		f.Add(line)
	}
	f.Fuzz(func(_ *testing.T, line string) {
		args := strings.Fields(line)
		for _, command := range []string{"squeue", "sacct", "sinfo"} {
			_, _ = format(command, args)
		}
		_, _ = ParseJobID(line)
		_, _ = submission(nil, "#!/bin/sh\n#PBS "+line+"\n#BSUB "+line+"\n", nil)
		_, _ = submission(args, "#!/bin/sh\n", nil)
		if settings, _, err := ParseSettings(args); err == nil {
			_, _ = JobEdit(settings, time.Hour, now)
		}
	})
}

func submission(args []string, text string, env map[string]string) (Submission, error) {
	in, err := jobscript.ParseInvocation(args, func(name string) (string, bool) { value, ok := env[name]; return value, ok })
	if err != nil {
		return Submission{}, err
	}
	script, err := jobscript.Read("job.sh", []byte(text))
	if err != nil {
		return Submission{}, err
	}
	return NewSubmission(in, script, jobscript.Caller{Dir: "/home/ada", User: "ada"}, now)
}

func TestOptionPrecedence(t *testing.T) {
	const script = "#!/bin/sh\n#PBS -N pbs -q pbs -l walltime=60,mem=1gb\n  # a comment\n#SBATCH -J script -p script -t 2\n"
	s, err := submission([]string{"-J", "typed", "job.sh", "-p", "argument"}, script, map[string]string{"SBATCH_JOB_NAME": "variable", "SBATCH_PARTITION": "variable", "SBATCH_EXCLUSIVE": "0"})
	got := fmt.Sprint(s.Spec.Name, " ", s.Spec.Queue, " ", time.Duration(s.Spec.Timeout), " ", s.Spec.Needs, " ", s.Spec.Exclusive, " ", s.Spec.Argv[min(4, len(s.Spec.Argv)):])
	if want := "typed variable 2m0s mem=1G false [-p argument]"; got != want || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestDirectives(t *testing.T) {
	for line, want := range map[string]string{
		"#PBS -l nodes=2:ppn=4:gpus=1:ib -l pmem=2gb":           "--nodes=2 --cpus=4 --gpus=1 --mem=8G --constraint=ib",
		"#PBS -l select=1:ncpus=8:mem=4gb:cputype=x -t 1-3":     "--array=1-3 --cpus=8 --mem=4G ignored #PBS -l select:cputype=x",
		"#PBS -lwalltime=1:02:00:00 -r n -k oe":                 "--timeout=26h0m0s --at-most-once=true ignored #PBS -k oe",
		"#SBATCH --reservation=a,b -C ib":                       "--constraint=ib&(reservation=a|reservation=b)",
		"#SBATCH -N2 --sockets-per-node=2 --cores-per-socket=3": "--nodes=2 --cpus=6",
		"#SBATCH -B 2:*:2":                                      "--cpus=4",
		"#SBATCH -n2 --cores-per-socket=8":                      "--cpus=2",
		"#SBATCH -n2 --cores-per-socket=8 --exclusive":          "--exclusive=true --cpus=8",
		"#SBATCH -c2 --hint=nomultithread -m cyclic":            "--cpus=2",
		"#SBATCH -c2 -m plane=2 --wrap true":                    "--cpus=2 ignored distribution=plane=2 ignored wrap",
		"#PBS -a 1200":                                          "line 2: #PBS -a: a start time is not supported: use #SBATCH --begin",
		"#PBS -q x\n#SBATCH --ignore-pbs":                       "",
		`#BSUB -J "a[1-4]%2" -W 1:30 -n 4 -M 100 -x`:            "--array=1-4%2 --name=a --timeout=1h30m0s --exclusive=true --cpus=4 --mem=400M",
		`#BSUB -n 8 -R "span[ptile=4] select[x]" -gpu -`:        "--nodes=2 --cpus=4 --gpus=1 ignored #BSUB -R select[x]",
	} {
		s, err := submission(nil, "#!/bin/sh\n"+line+"\n", nil)
		got := fmt.Sprint(err)
		if err == nil {
			flags, _, _ := strings.Cut(s.Describe(), "\nSLURM")
			got = strings.Join(slices.DeleteFunc(strings.Fields(flags), func(word string) bool { return word[0] != '-' }), " ")
			for _, option := range s.Job.Ignored {
				got += " ignored " + option
			}
		}
		if got != want {
			t.Errorf("%s:\n%s, want\n%s", line, got, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	for text, want := range map[string]string{
		"#SBATCH -A lab --qos x --wckey y\necho $SLURM_JOB_ID ${SLURM_NTASKS:-1} $PBS_O_WORKDIR # \n# $NSLOTS": "",
		"SLURM_X=1; srun sh -c 'echo $SLURM_X $SLURM_STEP_ID'":                                                 "",
		"echo ${SLURM_ARRAY_TASK_ID} $SLURM_CPUS_PER_TASK":                                                     "job.sh uses scheduler variables that will not be set: SLURM_ARRAY_TASK_ID, SLURM_CPUS_PER_TASK",
		"#$ -cwd\n#$ -pe smp 4":         "job.sh line 2 starts directives for Grid Engine (SGE), which are ignored: -cwd, -pe smp 4",
		"#SBATCH -N2\nls $SLURM_TMPDIR": "job.sh uses scheduler variables that will not be set: SLURM_TMPDIR",
		"#SBATCH -N2 --gpus=3":          "--gpus=3 is rounded up to 4, because each node gets the same number of GPUs",
		"#SBATCH -N2 --gpus=4":          "",
		"#SLURM -N 2 --no-kill":         "ignored unsupported options: no-kill",
		"true\n#PBS -N x":               "job.sh line 3 is a comment, not a directive, because it comes after the first command",
	} {
		s, err := submission(nil, "#!/bin/sh\n"+text+"\n", nil)
		if got := strings.Join(s.Warnings, "\n"); got != want || err != nil {
			t.Errorf("%s:\n%s, %v; want\n%s", text, got, err, want)
		}
	}
}

func TestChoosePartition(t *testing.T) {
	node := func(queue string, slots, busy int) (n Node) {
		n.State, n.Queues, n.Slots, n.Busy, n.Labels = ops.WorkerAlive, []string{queue}, slots, busy, map[string]string{"rack": queue}
		return n
	}
	cluster := Cluster{Nodes: []Node{node("full", 8, 8), node("small", 2, 0), node("default", 4, 1)}}
	for options, want := range map[string]string{
		"-p none,full,small":           "small",
		"-p small,full,default -c3":    "default",
		"-p small,default,full -c8":    "full",
		"-p default,small --exclusive": "small",
		"-p small,full -C rack=full":   "full",
		"-p none,small --gpus 1":       "none",
	} {
		s, err := submission(strings.Fields(options), "#!/bin/sh\n", nil)
		if err != nil {
			t.Fatal(err)
		}
		if s.ChoosePartition(cluster); s.Spec.QueueName() != want || s.Spec.Env["SLURM_JOB_PARTITION"] != want {
			t.Errorf("%s: got %s and the variable %s, want %s", options, s.Spec.QueueName(), s.Spec.Env["SLURM_JOB_PARTITION"], want)
		}
	}
}

func TestExported(t *testing.T) {
	environ := []string{"A=1", "B=2", "MW_INDEX=3", "MW_ITEM=3", "MW_TOKEN=t", "CUDA_VISIBLE_DEVICES=0", "SLURM_JOB_ID=9", "SLURM_ARRAY_TASK_ID=3"}
	for option, want := range map[string]string{
		"--quiet":             "A=1 B=2 MW_TOKEN=t",
		"--export=NONE":       "SLURM_EXPORT_ENV=NONE",
		"--export=B,C=secret": "B=2 C=secret SLURM_EXPORT_ENV=B,C=secret",
	} {
		s, err := submission([]string{option}, "#!/bin/sh\n", nil)
		if got := strings.Join(s.Exported(environ), " "); got != want || err != nil {
			t.Errorf("%s: %s, %v; want %s", option, got, err, want)
		}
		if strings.Contains(string(s.Spec.Encode()), "secret") {
			t.Errorf("%s: the spec holds the value", option)
		}
	}
}
