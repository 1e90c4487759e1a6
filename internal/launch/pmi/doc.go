// Package pmi implements the server side of PMI-1, the process management interface through which the
// ranks of an MPI program find each other. MPICH and its derivatives use it. The package does no I/O.
//
//	s := pmi.NewServer("42.0", []int{0, 0, 1, 1})
//	replies, failure := s.Handle(rank, line) // for each line that a rank sends
//	failure = s.Exited(rank, code)           // for each rank that exits
//
// # Protocol
//
// A rank inherits a connected socket, whose descriptor is in PMI_FD. It sends one request and waits for
// the reply. Each message is a line of KEY=VALUE words, of which the first has the key "cmd":
//
//	cmd=put kvsname=42.0 key=address-3 value=0A1B
//	cmd=put_result rc=0
//
// The ranks put their network addresses into a shared key-value store, meet at a barrier, and get each
// other's addresses. The messages are specified in src/pmi/maint/pmi-1.1.txt of MPICH's source. This
// package supports all of them except those that spawn processes.
//
// # Failures
//
// An MPI library waits forever for a rank that has died, so the launcher must stop the other ranks. A
// [Failure] reports when that is necessary.
package pmi
