package srun

import (
	"debug/elf"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/launch/step"
)

// pmiClient is bash code that defines "ask REQUEST", which stores the reply in $reply.
const pmiClient = `ask() { echo "cmd=$*" >&$PMI_FD; read -r reply <&$PMI_FD; }; init() { ask init pmi_version=1 pmi_subversion=1; }; `

// The job's two nodes are both served by the test's process.
func TestMPISteps(t *testing.T) {
	t.Chdir(t.TempDir()) // for the ledger
	for _, tt := range []struct {
		name, option, script string
		code                 int
		stdout, err          string
	}{
		{
			name: "ranks exchange values",
			script: `init; ask put key=k$PMI_RANK value=from$PMI_RANK; ask barrier_in; ask get key=k$(((PMI_RANK + 1) % PMI_SIZE)); echo $PMI_RANK ${reply##*=}
				ask get key=PMI_process_mapping; [ $PMI_RANK != 0 ] || echo ${reply##*=}; ask finalize`,
			stdout: "(vector,(0,1,2),(1,1,1));0 from1;1 from2;2 from0",
		},
		{name: "none hides an outer step", option: "--mpi=none", script: "echo x$PMI_FD$PMI_RANK", stdout: "x;x;x"},
		{name: "pmix", option: "--mpi=pmix_v3", script: "echo ran", code: 1, err: "mpirun"},
		{name: "a failure without MPI stops nothing", script: "[ $PMI_RANK = 2 ] || exit 4; echo done", code: 4, stdout: "done"},
		{name: "abort", option: "--wait=600", script: "init; [ $PMI_RANK != 2 ] || ask abort exitcode=7; exec sleep 600", code: 7, err: "task 2 aborted"},
		{name: "exit before init", script: "[ $PMI_RANK != 1 ] || exit 0; init; ask barrier_in", code: 1, err: "task 1 has exited"},
		{name: "crash", script: "init; [ $PMI_RANK != 0 ] || kill -9 $$; exec sleep 600", code: 137, err: "task 0 exited without"},
		{name: "endless line", script: "exec cat /dev/zero >&$PMI_FD", code: 1, err: "invalid PMI request"},
		{name: "Open MPI 5", script: "echo No PMIx server was reachable, but a PMI1/2 was detected. >&2; exec sleep 600", code: 1, err: "mpirun"},
	} {
		line, err := Parse(append(strings.Fields("-n3 --overlap "+tt.option), "bash", "-c", pmiClient+tt.script))
		if err != nil {
			t.Fatal(err)
		}
		var stdout, stderr strings.Builder
		env := []string{"PATH=" + os.Getenv("PATH"), "PMI_FD=9", "PMI_RANK=9"}
		line.Options["input"] = "none"
		s := &session{Process: Process{Stdout: &stdout, Stderr: &stderr, Env: env}, line: line, job: testJob}
		code, err := s.run()
		lines := strings.Split(strings.TrimSpace(stdout.String()), "\n")
		slices.Sort(lines)
		if got := strings.Join(lines, ";"); code != tt.code || got != tt.stdout || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: got %d, %q and %v, want %d, %q and %q\n%s", tt.name, code, got, err, tt.code, tt.stdout, tt.err, &stderr)
		}
	}
}

func TestMPIInitSymbols(t *testing.T) {
	for name, want := range map[string]bool{
		"MPI_Init": true, "MPI_Init_thread": true, "mpi_init_": true, "mpi_init_f08_": true, "MPI_Initialized": false,
	} {
		if got := isMPIInit(elf.ImportedSymbol{Name: name}); got != want {
			t.Errorf("isMPIInit(%s) = %v", name, got)
		}
	}
}

func TestLibrariesWithPMIClient(t *testing.T) {
	path := t.TempDir() + "/a library"
	libraries := "\tlinux-vdso.so.1 (0x1)\n\tlibmpifort.so.12 => not found\n\tlibmpich.so.12 => " + path + " (0x2)\n"
	for code, want := range map[string]bool{"PMI_FD\x00pmi_subversion": true, "PMI_FD\x00PMIx_Init": false} {
		if err := os.WriteFile(path, []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := hasPMIClient(libraries); got != want {
			t.Errorf("%q: got %v", code, got)
		}
	}
}

func TestLoadedMPILibraries(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct {
		name, code string
		want       bool
	}{
		{"libmpi.so.12.2.0", "PMIx_Init", true},
		{"libmpich.so.12", "PMI_FD\x00pmi_subversion", false},
		{"libmpi.so.40.30.4", "PMIx_Init", false},
		{"libmpir.so.23", "", false},
	} {
		path := dir + "/" + tt.name
		if err := os.WriteFile(path, []byte(tt.code), 0o600); err != nil {
			t.Fatal(err)
		}
		m := &mpiMonitor{server: newPMIServer("1.0", []int{0, 0})}
		m.observe(nil, step.Event{Exit: &step.Exit{MPILibraries: []string{path}}})
		if got := m.mayHaveRunAlone(); got != tt.want {
			t.Errorf("%s: mayHaveRunAlone = %v", tt.name, got)
		}
	}
}
