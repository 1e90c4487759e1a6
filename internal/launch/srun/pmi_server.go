package srun

import (
	"cmp"
	"fmt"
	"strconv"
)

// A pmiServer implements PMI-1, the process management interface through which the ranks of an MPICH program
// find each other. It serves one step, does no I/O, and is not safe for concurrent use.
//
// A rank inherits a connected socket, whose descriptor is in PMI_FD. It sends one request and waits for
// the reply. Each message is a line of KEY=VALUE words, of which the first has the key "cmd":
//
//	cmd=put kvsname=42.0 key=address-3 value=0A1B
//	cmd=put_result rc=0
//
// The ranks put their network addresses into a shared key-value store, meet at a barrier, and get each
// other's addresses. The messages are specified in src/pmi/maint/pmi-1.1.txt of MPICH's source. The
// server supports all of them except those that spawn processes.
type pmiServer struct {
	name     string // of the key-value store
	ranks    []rankState
	values   map[string]string
	services map[string]string // the ports of MPI_Publish_name
	waiting  int               // the number of ranks at the barrier
	isUsed   bool

	firstExit *rankExit // no barrier can complete once a rank has exited
}

type rankState struct {
	isInitialized bool // between MPI_Init and MPI_Finalize
	isWaiting     bool // at the barrier
}

type rankExit struct{ rank, code int }

// A pmiReply is a line for a rank, without its newline.
type pmiReply struct {
	Rank int
	Line string
}

// A pmiFailure reports that the program cannot continue. The caller must stop all ranks,
// because an MPI library waits forever for a rank that has died.
type pmiFailure struct {
	Reason string
	Code   int // the step's exit code; 0 only after MPI_Abort with that code
}

// newPMIServer returns a server for at least one rank. The nodeOf parameter holds each rank's node. The
// nodes are numbered from 0, in the order of their first ranks.
func newPMIServer(name string, nodeOf []int) *pmiServer {
	s := &pmiServer{name: name, ranks: make([]rankState, len(nodeOf)), values: make(map[string]string), services: make(map[string]string)}
	if mapping := processMapping(nodeOf); mapping != "" {
		s.values["PMI_process_mapping"] = mapping
	}
	return s
}

// IsUsed reports whether any rank has initialized MPI.
func (s *pmiServer) IsUsed() bool { return s.isUsed }

// Handle processes one line from a rank, without its newline.
func (s *pmiServer) Handle(rank int, line string) ([]pmiReply, *pmiFailure) {
	fail := func(format string, args ...any) ([]pmiReply, *pmiFailure) {
		return nil, &pmiFailure{fmt.Sprintf("task %d ", rank) + fmt.Sprintf(format, args...), 1}
	}
	r, err := parsePMIRequest(line)
	switch {
	case rank < 0 || rank >= len(s.ranks):
		return fail("does not belong to the step")
	case err != nil:
		return fail("sent the invalid PMI request %.60q: %v", line, err)
	case r["mcmd"] == "spawn":
		return fail("called MPI_Comm_spawn, which srun does not support: start the program with mpirun")
	case r["cmd"] == "init" && r["pmi_version"] != "1":
		return fail("needs version %.10s of PMI, but srun provides only version 1: start the program with mpirun", r["pmi_version"])
	case r["cmd"] == "abort":
		return nil, aborted(rank, r["exitcode"])
	case r["cmd"] == "barrier_in":
		return s.enterBarrier(rank)
	}
	answer := s.answer(&s.ranks[rank], r)
	if answer == "" {
		return fail("sent the unsupported PMI request %.60q: start the program with mpirun", line)
	}
	return []pmiReply{{rank, answer}}, nil
}

// aborted returns the failure for MPI_Abort. A code such as 256 must not become a success.
func aborted(rank int, text string) *pmiFailure {
	code, err := strconv.Atoi(text)
	if err != nil || code != 0 {
		code = cmp.Or(code&0xff, 1)
	}
	return &pmiFailure{fmt.Sprintf("task %d aborted the MPI program with the code %.12s", rank, text), code}
}

// answer returns the reply to a request that concerns only one rank, or "" for an unknown request.
func (s *pmiServer) answer(rank *rankState, r pmiRequest) string {
	switch r["cmd"] {
	case "init":
		rank.isInitialized, s.isUsed = true, true
		return "cmd=response_to_init pmi_version=1 pmi_subversion=1 rc=0"
	case "finalize":
		rank.isInitialized = false
		return "cmd=finalize_ack"
	case "get_maxes":
		return fmt.Sprintf("cmd=maxes kvsname_max=%d keylen_max=%d vallen_max=%d", maxPMIName, maxPMIKey, maxPMIValue)
	case "get_appnum":
		return "cmd=appnum appnum=0"
	case "get_universe_size":
		return "cmd=universe_size size=" + strconv.Itoa(len(s.ranks))
	case "get_my_kvsname":
		return "cmd=my_kvsname kvsname=" + s.name
	case "put":
		s.values[r["key"]] = r["value"]
		return "cmd=put_result rc=0"
	case "get":
		if value := s.values[r["key"]]; value != "" {
			return "cmd=get_result rc=0 value=" + value
		}
		return "cmd=get_result rc=-1 msg=key_not_found"
	case "publish_name":
		if s.services[r["service"]] != "" {
			return "cmd=publish_result rc=1 msg=service_already_published"
		}
		s.services[r["service"]] = r["port"]
		return "cmd=publish_result rc=0"
	case "lookup_name":
		if port := s.services[r["service"]]; port != "" {
			return "cmd=lookup_result rc=0 port=" + port
		}
		return "cmd=lookup_result rc=1 msg=service_not_found"
	case "unpublish_name":
		if s.services[r["service"]] == "" {
			return "cmd=unpublish_result rc=1 msg=service_not_found"
		}
		delete(s.services, r["service"])
		return "cmd=unpublish_result rc=0"
	}
	return ""
}

// enterBarrier releases all ranks when the last rank arrives.
func (s *pmiServer) enterBarrier(rank int) (replies []pmiReply, _ *pmiFailure) {
	if !s.ranks[rank].isWaiting {
		s.ranks[rank].isWaiting = true
		s.waiting++
	}
	if s.waiting < len(s.ranks) {
		return nil, s.checkBarrier()
	}
	s.waiting = 0
	for i := range s.ranks {
		s.ranks[i].isWaiting = false
		replies = append(replies, pmiReply{i, "cmd=barrier_out"})
	}
	return replies, nil
}

// checkBarrier returns a failure if ranks wait for a rank that has exited.
func (s *pmiServer) checkBarrier() *pmiFailure {
	if s.waiting == 0 || s.firstExit == nil {
		return nil
	}
	return &pmiFailure{fmt.Sprintf("task %d has exited, but other tasks wait for it to initialize MPI", s.firstExit.rank), max(s.firstExit.code, 1)}
}

// Exited records the exit of a rank.
func (s *pmiServer) Exited(rank, code int) *pmiFailure {
	if s.firstExit == nil {
		s.firstExit = &rankExit{rank, code}
	}
	if rank >= 0 && rank < len(s.ranks) && s.ranks[rank].isInitialized {
		return &pmiFailure{fmt.Sprintf("task %d exited without calling MPI_Finalize", rank), max(code, 1)}
	}
	return s.checkBarrier()
}
