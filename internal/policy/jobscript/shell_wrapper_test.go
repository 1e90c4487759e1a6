package jobscript

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

// runScript runs a script as a worker would. The script runs as task 42, and as element 7 if the
// spec is an array. runScript returns the script's output and working directory.
func runScript(t *testing.T, spec task.Spec, text string, args ...string) (output, dir string) {
	t.Helper()
	s, err := Read("job.sh", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	job, err := s.Slurm(ada)
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	file := filepath.Join(dir, "stdin")
	if err := os.WriteFile(file, s.Text, 0o600); err != nil {
		t.Fatal(err)
	}
	stdin, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	argv := s.Argv(job, args...)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdin = dir, stdin
	env := map[string]string{"PATH": os.Getenv("PATH"), "MW_TASK_ID": "task-0000000042", "MW_ATTEMPT": "2"}
	if job != nil {
		maps.Copy(env, job.Variables(spec, 3, ada))
	}
	if spec.Array != nil {
		env["MW_INDEX"] = "7"
	}
	for name, value := range env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v: %s", err, out)
	}
	return string(out), dir
}

func TestScriptRunsWithItsInterpreter(t *testing.T) {
	t.Parallel()
	got, _ := runScript(t, task.Spec{}, "#!/usr/bin/env -S sh -f\ncat; echo *; echo \"$#:$1:$2\"; wc -l < $0\n", "a  b", "'{x}'")
	if want := "*\n2:a  b:'{x}'\n2\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}

func TestScriptGetsSlurmVariables(t *testing.T) {
	t.Parallel()
	const print = `echo "$SLURM_JOB_ID $SLURM_ARRAY_JOB_ID $SLURM_ARRAY_TASK_ID $SLURM_ARRAY_TASK_MIN $SLURM_ARRAY_TASK_MAX $SLURM_ARRAY_TASK_COUNT"
echo "$SLURM_JOB_NAME $SLURM_SUBMIT_DIR $SLURM_CPUS_PER_TASK $SLURM_NTASKS $SLURM_MEM_PER_NODE $SLURM_RESTART_COUNT"
`
	spec := task.Spec{Name: "x", Needs: task.Amounts{task.CPUs: 6, task.Memory: 8 << 30}}
	got, _ := runScript(t, spec, "#!/bin/sh\n#SBATCH -n 2 -c 3\n"+print)
	if want := "42     \nx /home/ada/run 3 2 8192 1\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
	spec.Array = &task.Array{First: 1, Count: 9, Step: 3}
	got, _ = runScript(t, spec, "#!/bin/bash\n#SBATCH -n 2 -c 3\n"+print)
	if want := "42000000007 42 7 1 25 3\nx /home/ada/run 3 2 8192 1\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}

func TestScriptOutputIsRedirected(t *testing.T) {
	t.Parallel()
	const lines = "#!/bin/sh\n#SBATCH -o %x-%A_%3a.%%$x' --error=%j.err\n"
	got, dir := runScript(t, task.Spec{Name: "a b", Array: new(task.Array)}, strings.Replace(lines, "'", "", 1)+"echo out; echo err >&2\n")
	for name, want := range map[string]string{"a b-42_007.%$x": "out\n", "42000000007.err": "err\n"} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); string(text) != want {
			t.Errorf("%s has %q, want %q (%v)", name, text, want, err)
		}
	}
	if got != "" {
		t.Errorf("printed %q", got)
	}
}
