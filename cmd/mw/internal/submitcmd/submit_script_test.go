package submitcmd

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/urfave/cli/v2"
)

// flagsOf returns the flags that a script adds to the given "mw submit" arguments.
func flagsOf(t *testing.T, script string, typed ...string) (flags []string, err error) {
	t.Helper()
	s := &batchScript{}
	if s.Script, err = jobscript.Read("job.sh", []byte(script)); err != nil {
		t.Fatal(err)
	}
	if s.job, err = s.Slurm(jobscript.Caller{Dir: "/home/ada", User: "ada"}); err != nil {
		t.Fatal(err)
	}
	app := cmdline.NewApp(cmdline.Program{}, SubmitCommand())
	for _, c := range app.Commands {
		c.Action = func(c *cli.Context) error { return s.readFlags(c) }
	}
	err = app.Run(append([]string{"mw", "submit"}, typed...))
	for _, f := range s.flags {
		flags = append(flags, "--"+f.Name+"="+f.Value)
	}
	return flags, err
}

func TestCommandLineOverridesScript(t *testing.T) {
	const script = `#!/bin/sh
#SBATCH --mem=1G --time=5 --chdir=out --begin=noon --array=1-3
#SBATCH --export=ALL,A=slurm,B=slurm
#MW --mem 2G -d -eA=mw --env C=mw
#MW --need api --need license=2 --after 41
`
	tests := []struct{ typed, want string }{
		{"", "--mem=2G --detach=true --env=A=mw --env=C=mw --need=api --need=license=2 --after=41 --env=B=slurm --timeout=5m0s --dir=/home/ada/out --at=12:00 --array=1-3"},
		{
			"--mem 4G --here --in 1h --follow --timeout 0 -e A=typed --need license=1 --after 42 --array 7",
			"--env=C=mw --need=api --after=41 --env=B=slurm",
		},
		{"--detach=false --dir /", "--mem=2G --env=A=mw --env=C=mw --need=api --need=license=2 --after=41 --env=B=slurm --timeout=5m0s --at=12:00 --array=1-3"},
	}
	for _, tt := range tests {
		flags, err := flagsOf(t, script, strings.Fields(tt.typed)...)
		if got := strings.Join(flags, " "); err != nil || got != tt.want {
			t.Errorf("mw submit %s adds\n%s, want\n%s (%v)", tt.typed, got, tt.want, err)
		}
	}
}

func TestScriptDirectivesAreValidated(t *testing.T) {
	for line, want := range map[string]string{
		"--retrys 3":   "line 2: unknown flag --retrys; did you mean --retries?",
		"--name":       "line 2: --name needs a value",
		"train.py":     `line 2: "train.py" is not a flag of "mw submit"`,
		"--name a b":   `line 2: "b" is not a flag of "mw submit"`,
		"--script x":   "line 2: --script cannot be set in a script",
		"--here --":    `line 2: "--" is not a flag of "mw submit"`,
		"--servers=x ": "",
	} {
		_, err := flagsOf(t, "#!/bin/sh\n#MW "+line+"\n")
		if err != nil && err.Error() != want || err == nil && want != "" {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}

// "mw submit" accepts all flags that #SBATCH directives are translated to.
func TestTranslatedSlurmFlagsAreAccepted(t *testing.T) {
	files, err := filepath.Glob("../../../../internal/policy/jobscript/testdata/*.sh")
	if err != nil || len(files) < 8 {
		t.Fatalf("%d scripts, %v", len(files), err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Base(file) == "mpi.sh" { // This script is rejected on purpose.
			continue
		}
		flags, err := flagsOf(t, string(text))
		if err == nil {
			err = parseSubmit(append(flags, "--", "x"))
		}
		if err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}

// parseSubmit parses the arguments of "mw submit" into a spec, without submitting it.
func parseSubmit(args []string) error {
	argv := append([]string{"mw", "submit"}, args...)
	command := SubmitCommand()
	command.Action = func(c *cli.Context) error {
		_, err := ParseSpec(c, argv)
		return err
	}
	return cmdline.NewApp(cmdline.Program{}, command).Run(argv)
}

// Other users can read a task, so environment variables that the script is unlikely to need are
// withheld.
func TestSlurmScriptEnvironmentIsFiltered(t *testing.T) {
	environ := []string{
		"PATH=/opt/bin", "LD_LIBRARY_PATH=/opt/lib", "CUDA_HOME=/opt/cuda", "CONDA_PREFIX=/env", "VIRTUAL_ENV=/venv", "OMP_NUM_THREADS=4", "BASH_FUNC_module%%=() { :; }",
		"LR=0.1", "CUSTOMER=x", "HOME=/home/ada", "SSH_TTY=/dev/pts/1", "GIVEN=shell", "HF_TOKEN=x", "DB_PASS=x", "DB=postgres://ada:pw@db/x",
	}
	tests := []struct{ export, sent string }{
		{"", "BASH_FUNC_module%% CONDA_PREFIX CUDA_HOME LD_LIBRARY_PATH LR OMP_NUM_THREADS PATH VIRTUAL_ENV"},
		{"#SBATCH --export=ALL\n", "BASH_FUNC_module%% CONDA_PREFIX CUDA_HOME CUSTOMER LD_LIBRARY_PATH LR OMP_NUM_THREADS PATH VIRTUAL_ENV"},
	}
	for _, tt := range tests {
		s := &batchScript{}
		var err error
		if s.Script, err = jobscript.Read("job.sh", []byte("#!/bin/sh\n#SBATCH -t 1\n"+tt.export+"./train --lr=$LR --db=$DB $HF_TOKEN\n")); err == nil {
			s.job, err = s.Slurm(jobscript.Caller{})
		}
		if err != nil {
			t.Fatal(err)
		}
		got := s.selectShellEnv(environ, map[string]string{"GIVEN": "flag"})
		if sent := strings.Join(slices.Sorted(maps.Keys(got)), " "); sent != tt.sent {
			t.Errorf("%q: sent %s, want %s", tt.export, sent, tt.sent)
		}
	}
}
