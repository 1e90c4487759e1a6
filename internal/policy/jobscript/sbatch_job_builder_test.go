package jobscript

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var ada = Caller{Dir: "/home/ada/run", User: "ada", Host: "login1"}

// TestJobScripts translates realistic Slurm scripts from testdata.
func TestJobScripts(t *testing.T) {
	tests := []struct {
		file    string
		flags   string // the expected flags of "mw submit"
		ignored string
		files   string
		err     string
	}{
		{file: "array.sh", flags: "--name=align --array=1-96%12 --timeout=2h30m0s --cpus=8 --mem=32G", files: "logs/%x_%A_%a.out logs/%x_%A_%a.err"},
		{
			file: "gpu.sh", ignored: "partition=gpu-long type=a100 account=ml-lab qos=long",
			flags: "--name=resnet50 --queue=gpu --timeout=60h0m0s --cpus=16 --gpus=2 --mem=64000M " +
				`--on-success=echo "$MW_ENDED_ID, exit code $MW_ENDED_EXIT" | mail -s "$MW_ENDED_NAME: $MW_ENDED_STATE" 'ada@example.org' ` +
				`--on-failure=echo "$MW_ENDED_ID, exit code $MW_ENDED_EXIT" | mail -s "$MW_ENDED_NAME: $MW_ENDED_STATE" 'ada@example.org'`,
		},
		{file: "mpi.sh", flags: "--timeout=24h0m0s --nodes=4 --cpus=32"},
		{file: "onenode.sh", flags: "--exclusive=true --timeout=1h30m0s --cpus=16 --mem=32G"},
		{file: "chain.sh", flags: "--after=1201,1202 --after-any=1203 --in=2h0m0s --priority=-2"},
		{file: "nightly.sh", flags: "--name=nightly backup --at-most-once=true --dir=/srv/backup", files: "/dev/null"},
		{file: "jupyter.sh", flags: "--queue=interactive --timeout=8h0m0s --signal=main:TERM@60 --need=matlab=1 --mem=16G"},
		{file: "steps.sh", flags: "--cpus=4", files: "steps.log"},
		{file: "both.py", flags: "--cpus=2", ignored: "hint=nomultithread"},
		{file: "plain.sh"},
	}
	for _, tt := range tests {
		t.Run(tt.file, func(t *testing.T) {
			text, err := os.ReadFile(filepath.Join("testdata", tt.file))
			if err != nil {
				t.Fatal(err)
			}
			s, err := Read(tt.file, text)
			if err != nil {
				t.Fatal(err)
			}
			job, err := s.Slurm(ada)
			if err != nil || tt.err != "" {
				if tt.err == "" || err == nil || !strings.HasPrefix(err.Error(), tt.err) {
					t.Fatalf("error %v, want %q", err, tt.err)
				}
				return
			}
			if job == nil {
				job = &Job{}
			}
			if got := flagsText(job.Flags); got != tt.flags {
				t.Errorf("flags\n%s, want\n%s", got, tt.flags)
			}
			if got := strings.Join(job.Ignored, " "); got != tt.ignored {
				t.Errorf("ignored %q, want %q", got, tt.ignored)
			}
			if got := strings.TrimSpace(job.Output + " " + job.Error); got != tt.files {
				t.Errorf("files %q, want %q", got, tt.files)
			}
		})
	}
}

func flagsText(flags []Flag) string {
	var words []string
	for _, f := range flags {
		words = append(words, fmt.Sprintf("--%s=%s", f.Name, f.Value))
	}
	return strings.Join(words, " ")
}

// TestSbatchOptions covers the option syntax of sbatch(1), and the options that are rejected.
func TestSbatchOptions(t *testing.T) {
	tests := []struct{ line, want string }{
		{"--time=90", "--timeout=1h30m0s"},
		{"--time=90:30", "--timeout=1h31m0s"}, // rounded up to a whole minute
		{"-t1:30:00", "--timeout=1h30m0s"},
		{"-t 2-12", "--timeout=60h0m0s"},
		{"-t 2-12:30", "--timeout=60h30m0s"},
		{"-t 2-12:30:01", "--timeout=60h31m0s"},
		{"--time=0", ""},
		{"--time=UNLIMITED", ""},
		{"--time=5 --time=infinite", ""},
		{"--time=1h", `line 2: --time: "1h": want minutes`},
		{"--time=1-2:3:4:5", `line 2: --time: "1-2:3:4:5": want minutes`},
		{"--time=1:2:3:4", `line 2: --time: "1:2:3:4": want minutes`},
		{"--time=4000000000-0", "line 2: --time: the time limit exceeds 100 years"},

		{"--mem=4000", "--mem=4000M"},
		{"--mem=0", "--exclusive=true"}, // in Slurm, 0 means all memory
		{"--mem=1.5G", `line 2: --mem: "1.5G": want a size`},
		{"--mem-per-cpu=2G -n 2 -c 3", "--cpus=6 --mem=12G"},
		{"--mem-per-cpu=2G --mem=1G", "--mem=1G"},
		{"--gpus-per-task=2 -n2 --mem-per-gpu=8g", "--cpus=2 --gpus=4 --mem=32G"},
		{"--gres=gpu", "--gpus=1"},
		{"--gres=gpu:0", ""},
		{"--gres=none", ""},
		{"--gres=gpu:1,nvme:2", "--need=nvme=2 --gpus=1"},
		{"-G v100:3", "--gpus=3"},
		{"--gres=nvme:1 --gres=nvme:2 -L matlab", "--need=nvme=2 --need=matlab=1"},
		{"--gpus=2 --cpus-per-gpu=3 --mem-per-cpu=1G", "--cpus=6 --gpus=2 --mem=6G"},
		{"--gpus=2 --ntasks-per-gpu=3 -c 2", "--cpus=12 --gpus=2"},
		{"-n 5 --ntasks-per-gpu=2", "--cpus=5 --gpus=3"},
		{"-n 8 -O", "--cpus=1"},
		{"-N 4 -n 1 --mincpus=3", "--cpus=3"},

		{"--exclusive", "--exclusive=true"},
		{"--exclusive=user", ""},
		{"-C '[a100*2|h100]' -w n1 -x n[2-3]", "--constraint=(a100|h100)&node=n1&(!(node=n2|node=n3))"},
		{"-N 1 -w n[1-2]", "--constraint=node=n1|node=n2"},
		{"-C 'a&'", `line 2: --constraint: invalid constraint "a&"`},
		{"--signal=USR2@90", "--signal=steps:USR2@90"},
		{"--signal=RB:10", "--signal=main:10"},
		{"--signal=NOPE", `line 2: --signal: unknown signal "NOPE"`},
		{"-a 1,5-9:2%2", "--array=1,5,7,9%2"},
		{"-d aftercorr:1 -d ''", ""},
		{"-d afterok:41_2", `line 2: --dependency: "afterok:41_2": a dependency on one element`},

		{"--begin=16:00", "--at=16:00"},
		{"--begin=noon", "--at=12:00"},
		{"--begin=tomorrow", "--at=tomorrow 00:00"},
		{"--begin=2027-01-20T12:34:00", "--at=2027-01-20T12:34:00"},
		{"--begin=01/20/27", "--at=2027-01-20"},
		{"--begin=now+60", "--in=1m0s"},
		{"--begin='now + 1 day'", "--in=24h0m0s"},
		{"--begin=now", ""},
		{"--begin=now-1", `line 2: --begin: "now-1": want a time`},

		{"-d 41", "--after-any=41"},
		{"-d afternotok:41", "--after-failed=41"},
		{"-d aftercorr:41", "--after-each=41"},
		{"-d afterok:41?afterok:42", "line 2: --dependency: any-of dependencies (?) are not supported"},
		{"-d after:41", `line 2: --dependency: "after:41": unsupported dependency type`},
		{"-d afterok:$JOB", `line 2: --dependency: "afterok:$JOB": variables are not expanded`},

		{"--nice", "--priority=-1"},
		{"--nice=-5", "--priority=1"},
		{"--nice=0", "--priority=0"},
		{"--nice=999999", "--priority=-100"},
		{"--chdir=out", "--dir=/home/ada/run/out"},
		{"-H", "--hold=true"},
		{"-HQ", "--hold=true"},
		{"--no-requeue --requeue", ""},
		{"--job=x", "--name=x"}, // an unambiguous prefix
		{`--job-name="a b"#c`, "--name=a b"},
		{"--mail-type=BEGIN,FAIL", `--on-failure=echo "$MW_ENDED_ID, exit code $MW_ENDED_EXIT" | mail -s "$MW_ENDED_NAME: $MW_ENDED_STATE" 'ada'`},

		{"--mail-type=FAIL --mail-type=BEGIN", `--on-failure=echo "$MW_ENDED_ID, exit code $MW_ENDED_EXIT" | mail -s "$MW_ENDED_NAME: $MW_ENDED_STATE" 'ada'`},
		{"--mail-type=ALL --mail-type=NONE", ""},
		{"-p\n#SBATCH gpu -H", "--queue=gpu --hold=true"},

		{"--n=4", "line 2: --n is ambiguous: it could be --nice or --no-requeue"},
		{"--cpus=4", "line 2: --cpus is ambiguous: it could be --cpus-per-task or --cpus-per-gpu"},
		{"--speed=4", "line 2: sbatch has no option --speed"},
		{"-X", "line 2: sbatch has no option -X"},
		{"--job-name = x", `line 2: "x" is not an option`},
		{"--mem", "line 2: --mem needs a value"},
		{"--hold=1", "line 2: --hold takes no value"},
		{"--nodes=2-4", "--nodes=2"},
		{"-N 3 -n 8 -c 2 --gpus=5 --mem=1G", "--nodes=3 --cpus=6 --gpus=2 --mem=1G"},
		{"--bb=x", "line 2: --bb: burst buffers are not supported"},
		{"--test-only", "line 2: --test-only: not supported, and the script would really run"},
		{"--ntasks=0", `line 2: --ntasks: "0": want a positive integer`},
	}
	for _, tt := range tests {
		s, err := Read("job.sh", []byte("#!/bin/sh\n#SBATCH "+tt.line+"\n"))
		if err != nil {
			t.Errorf("%s: %v", tt.line, err)
			continue
		}
		job, err := s.Slurm(ada)
		got := ""
		if err != nil {
			got = err.Error()
			got = got[:min(len(got), len(tt.want))]
		} else {
			got = flagsText(job.Flags)
		}
		if got != tt.want {
			t.Errorf("%s: %s, want %s (%v)", tt.line, got, tt.want, err)
		}
	}
}

// A duplicate name or letter would make one of the options unreachable.
func TestOptionsAreUnique(t *testing.T) {
	seen := make(map[string]bool)
	for _, o := range options {
		for _, name := range []string{o.name, string(o.letter)} {
			if seen[name] && name != "\x00" {
				t.Errorf("%q is used by two options", name)
			}
			seen[name] = true
		}
	}
}
