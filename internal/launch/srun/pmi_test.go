package srun

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// play feeds lines such as "0 cmd=init" and "1 exit 3" to a server for two ranks. It returns the result
// of the last line.
func play(script string) (result string) {
	s := newPMIServer("42.0", []int{0, 1})
	for line := range strings.SplitSeq(script, "; ") {
		var replies []pmiReply
		var failure *pmiFailure
		rank, text := int(line[0]-'0'), line[2:]
		if code, ok := strings.CutPrefix(text, "exit "); ok {
			n, _ := strconv.Atoi(code)
			failure = s.Exited(rank, n)
		} else {
			replies, failure = s.Handle(rank, text)
		}
		if failure != nil {
			return fmt.Sprintf("code %d: %s", failure.Code, failure.Reason)
		}
		result = fmt.Sprint(replies)
	}
	return result
}

func TestPMIServer(t *testing.T) {
	const start = "0 cmd=init pmi_version=1 pmi_subversion=1"
	for _, tt := range []struct{ name, script, want string }{
		{"init", start, "[{0 cmd=response_to_init pmi_version=1 pmi_subversion=1 rc=0}]"},
		{"get", `0 cmd=put kvsname=42.0 key=k value=a=\ b; 1 cmd=get  kvsname=42.0 key=k`, `[{1 cmd=get_result rc=0 value=a=\ b}]`},
		{"missing key", "1 cmd=get kvsname=42.0 key=k", "[{1 cmd=get_result rc=-1 msg=key_not_found}]"},
		{"mapping", "1 cmd=get key=PMI_process_mapping", "[{1 cmd=get_result rc=0 value=(vector,(0,2,1))}]"},
		{"lookup", "0 cmd=publish_name service=s port=p; 1 cmd=lookup_name service=s", "[{1 cmd=lookup_result rc=0 port=p}]"},
		{"unpublish", "0 cmd=publish_name service=s port=p; 0 cmd=unpublish_name service=s; 1 cmd=lookup_name service=s", "[{1 cmd=lookup_result rc=1"},
		{"one rank cannot pass the barrier", "0 cmd=barrier_in; 0 cmd=barrier_in", "[]"},
		{"barrier", "1 cmd=barrier_in; 0 cmd=barrier_in", "[{0 cmd=barrier_out} {1 cmd=barrier_out}]"},
		{"second barrier", "1 cmd=barrier_in; 0 cmd=barrier_in; 0 cmd=barrier_in", "[]"},
		{"exit without MPI", "0 exit 3; 1 cmd=get_appnum", "[{1 cmd=appnum appnum=0}]"},
		{"exit after finalize", start + "; 0 cmd=finalize; 0 exit 3; 1 cmd=finalize", "[{1 cmd=finalize_ack}]"},
		{"exit without finalize", start + "; 0 exit 0", "code 1: task 0 exited without calling MPI_Finalize"},
		{"exit before the barrier", "1 exit 3; 0 cmd=barrier_in", "code 3: task 1 has exited"},
		{"exit during the barrier", "0 cmd=barrier_in; 1 exit 0", "code 1: task 1 has exited"},
		{"abort", "1 cmd=abort exitcode=7", "code 7: task 1 aborted"},
		{"abort with a large code", "1 cmd=abort exitcode=256", "code 1: task 1 aborted"},
		{"PMI-2", "0 cmd=init pmi_version=2 pmi_subversion=0", "code 1: task 0 needs version 2"},
		{"spawn", "0 mcmd=spawn", "code 1: task 0 called MPI_Comm_spawn"},
		{"unknown request", "0 cmd=other", "code 1: task 0 sent the unsupported"},
		{"garbage", "0 hello", "code 1: task 0 sent the invalid"},
		{"unknown rank", "2 cmd=barrier_in", "code 1: task 2 does not belong"},
	} {
		if got := play(tt.script); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestProcessMapping(t *testing.T) {
	for _, tt := range []struct {
		nodeOf []int
		want   string
	}{
		{[]int{0, 0, 0}, "(vector,(0,1,3))"},
		{[]int{0, 0, 1, 1, 2}, "(vector,(0,2,2),(2,1,1))"},
		{slices.Repeat([]int{0, 1, 2}, 1000)[:2999], "(vector,(0,3,1))"},
		{[]int{0, 1, 2, 0, 2}, "(vector,(0,3,1),(0,1,1),(2,1,1))"},
		{append(slices.Repeat([]int{0, 1}, 1000), 1), ""},
	} {
		if got := processMapping(tt.nodeOf); got != tt.want {
			t.Errorf("%.40s: got %q, want %q", fmt.Sprint(tt.nodeOf), got, tt.want)
		}
	}
}

// A rank blocks until it has a reply, so every request except a barrier needs one reply or a failure.
func FuzzPMIRequests(f *testing.F) {
	f.Add("cmd=init pmi_version=1\ncmd=put key=k value=a\\ b\\\ncmd=get key=k\ncmd=barrier_in\ncmd=barrier_in\ncmd=abort exitcode=-1")
	f.Fuzz(func(t *testing.T, text string) {
		s := newPMIServer("42.0", []int{0, 1})
		for i, line := range strings.Split(text, "\n") {
			replies, failure := s.Handle(i%2, line)
			if r, _ := parsePMIRequest(line); r["cmd"] != "barrier_in" && (failure == nil) != (len(replies) == 1) {
				t.Errorf("%q: got %v and the failure %v", line, replies, failure)
			}
			if failure != nil && (failure.Code < 0 || failure.Code > 255) {
				t.Errorf("%q: the exit code is %d", line, failure.Code)
			}
			for _, reply := range replies {
				if _, err := parsePMIRequest(reply.Line); err != nil {
					t.Errorf("%q: the reply %q is invalid: %v", line, reply.Line, err)
				}
			}
		}
	})
}
