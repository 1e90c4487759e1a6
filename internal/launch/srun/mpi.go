package srun

import (
	"bytes"
	"cmp"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// MPITypes is the output of --mpi=list. As in Slurm, the type that serves PMI-1 is called pmi2.
const MPITypes = "MPI plugin types are...\n\tnone\n\tpmi2\n"

// mpiGrace is how long the ranks of a failed MPI program have to print their own errors.
const mpiGrace = time.Second

const mpiRemedy = "start the program with mpirun, which uses the job's nodes, or pass --mpi=none to run independent copies"

var errOpenMPI = errors.New("the program uses Open MPI, which needs PMIx, but this srun provides only PMI-1: " + mpiRemedy)

var errRanAlone = errors.New("the program links MPI but has not used PMI-1, so each task has run alone: " + mpiRemedy)

var errMayHaveRunAlone = errors.New("the step has loaded an MPI library that cannot use srun's PMI-1, " +
	"so each task has run alone if it called MPI_Init: " + mpiRemedy)

// wantsPMI reports whether --mpi, or else the given value of SLURM_MPI_TYPE, allows PMI. It returns an
// error for a type that srun does not provide, because each rank would run the whole computation alone.
func (c CommandLine) wantsPMI(variable string) (bool, error) {
	switch kind := cmp.Or(c.Options["mpi"], variable); {
	case kind == "", kind == "pmi2":
		return true, nil
	case kind == "none":
		return false, nil
	case strings.HasPrefix(kind, "pmix"):
		return false, fmt.Errorf("--mpi=%.20s: this srun provides only PMI-1, which MPICH uses with --mpi=pmi2; for Open MPI, %s", kind, mpiRemedy)
	default:
		return false, fmt.Errorf("--mpi is %.20q, want pmi2 or none", kind)
	}
}

// An mpiMonitor serves PMI to the ranks of a step, and detects when they must be stopped.
type mpiMonitor struct {
	server   *pmiServer
	linkers  []string    // the executables that link an MPI library
	programs []string    // the executables that import MPI_Init
	loaded   []string    // the MPI libraries that ranks have loaded, except those of Open MPI
	failure  *pmiFailure // the first failure
}

// newMPIMonitor returns the monitor for the step's targets, and enables PMI in them. It returns an error
// if an executable links Open MPI.
func newMPIMonitor(name string, targets []step.Target, size int, dir string) (*mpiMonitor, error) {
	m, nodeOf := new(mpiMonitor), make([]int, size)
	var programs []string
	for node := range targets {
		t := &targets[node]
		t.PMI, t.Env = true, append(t.Env, fmt.Sprint("PMI_SIZE=", size), "PMI_JOBID="+name)
		for i := range t.Ranks {
			rank := &t.Ranks[i]
			nodeOf[rank.ID], rank.Env = node, append(rank.Env, fmt.Sprint("PMI_RANK=", rank.ID))
			programs = append(programs, slices.Concat(rank.Argv, t.Argv)[0])
		}
	}
	slices.Sort(programs)
	for _, program := range slices.Compact(programs) {
		path, _ := exec.LookPath(program)
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, program)
		}
		libraries, symbols := importsOf(path)
		if slices.ContainsFunc(symbols, isMPIInit) {
			m.programs = append(m.programs, path)
		}
		for _, library := range libraries {
			if openMPILibrary().MatchString(library) {
				return nil, errOpenMPI
			}
		}
		if slices.ContainsFunc(libraries, mpiLibrary().MatchString) {
			m.linkers = append(m.linkers, path)
		}
	}
	m.server = newPMIServer(name, nodeOf)
	return m, nil
}

var (
	mpiLibrary = lazyregexp.New(`^libmpi(ch|cxx|fort|[_.])`)

	// openMPILibrary matches the libraries of Open MPI 2 and later. MPICH's is libmpi.so.12 or libmpich.so.12.
	openMPILibrary = lazyregexp.New(`^libmpi(\.so\.[2-9]\d|_mpifh|_usempi)`)
)

// isMPIInit reports whether a symbol is the C or Fortran name of MPI_Init or MPI_Init_thread.
func isMPIInit(s elf.ImportedSymbol) bool {
	name := strings.TrimSuffix(strings.TrimRight(strings.ToLower(s.Name), "_"), "_f08")
	return name == "mpi_init" || name == "mpi_init_thread"
}

// importsOf returns the shared libraries and symbols that a program links directly, if it can be read.
func importsOf(path string) ([]string, []elf.ImportedSymbol) {
	f, err := elf.Open(path)
	if err != nil {
		return nil, nil
	}
	defer f.Close()
	libraries, _ := f.ImportedLibraries()
	symbols, _ := f.ImportedSymbols()
	return libraries, symbols
}

// openMPIComplaints holds what Open MPI prints if it finds no PMIx server. The messages reveal programs
// that load the library at run time, such as those that use mpi4py. Version 4 exits afterwards, but
// version 5 continues with each rank alone.
var openMPIComplaints = [][]byte{
	[]byte(`The application appears to have been direct launched using "srun"`),
	[]byte("No PMIx server was reachable, but a PMI1/2 was detected"),
}

// observe handles an event, and reports whether the event is the step's first failure.
func (m *mpiMonitor) observe(run *step.Run, e step.Event) (failed bool) {
	var failure *pmiFailure
	switch {
	case e.IsPMI:
		var replies []pmiReply
		replies, failure = m.server.Handle(e.Rank, string(e.Data))
		for _, reply := range replies {
			run.ReplyPMI(reply.Rank, reply.Line)
		}
	case e.Exit != nil:
		failure = m.server.Exited(e.Rank, e.Exit.Code)
		m.noteLibraries(e.Exit.MPILibraries)
	case e.IsStderr && slices.ContainsFunc(openMPIComplaints, func(text []byte) bool { return bytes.Contains(e.Data, text) }):
		failure = &pmiFailure{Reason: errOpenMPI.Error(), Code: 1}
	}
	failed = failure != nil && m.failure == nil
	m.failure = cmp.Or(m.failure, failure)
	return failed
}

// noteLibraries records the libraries that a rank has loaded. It ignores Open MPI, which reveals a call of MPI_Init
// with one of the openMPIComplaints.
func (m *mpiMonitor) noteLibraries(paths []string) {
	if slices.ContainsFunc(paths, func(path string) bool { return openMPILibrary().MatchString(filepath.Base(path)) }) {
		return
	}
	for _, path := range paths {
		if mpiLibrary().MatchString(filepath.Base(path)) && !slices.Contains(m.loaded, path) {
			m.loaded = append(m.loaded, path)
		}
	}
}

// mayHaveRunAlone reports whether unconnected ranks have used an MPI library that cannot connect them. A call of
// MPI_Init from an interpreter or another library leaves no other trace.
func (m *mpiMonitor) mayHaveRunAlone() bool {
	if m.failure != nil || m.server.IsUsed() {
		return false
	}
	if len(m.loaded) > 0 {
		return !slices.ContainsFunc(m.loaded, containsPMIClient)
	}
	return anyLacksPMI(m.linkers)
}

// ranAlone reports whether the ranks of an MPI program have never connected to each other.
func (m *mpiMonitor) ranAlone() bool {
	return len(m.linkers) > 0 && m.failure == nil && !m.server.IsUsed()
}

// lacksPMI reports whether a program's MPI library cannot use PMI-1. If the library can, unconnected ranks
// have not called MPI_Init, as with --version or a serial mode, and their results are valid.
func (m *mpiMonitor) lacksPMI() bool { return anyLacksPMI(m.programs) }

func anyLacksPMI(programs []string) bool {
	return slices.ContainsFunc(programs, func(path string) bool {
		libraries, _ := exec.Command("ldd", path).Output() // Without the list, the step fails.
		return !hasPMIClient(string(libraries))
	})
}

// hasPMIClient reports whether an MPI library in the output of ldd contains PMI-1's first request.
func hasPMIClient(libraries string) bool {
	for line := range strings.Lines(libraries) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), " => ")
		if !mpiLibrary().MatchString(name) {
			continue
		}
		path, _, _ := strings.Cut(rest, " (0x")
		if containsPMIClient(path) {
			return true
		}
	}
	return false
}

func containsPMIClient(library string) bool {
	code, _ := os.ReadFile(library)
	return bytes.Contains(code, []byte("PMI_FD")) && bytes.Contains(code, []byte("pmi_subversion"))
}

// withoutPMI removes the variables that connect an enclosing step's rank to its own launcher.
func withoutPMI(env []string) []string {
	return slices.DeleteFunc(env, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains([]string{"PMI_FD", "PMI_RANK", "PMI_SIZE", "PMI_JOBID"}, name)
	})
}
