// Package slurmcluster runs Debian's Slurm for tests and benchmarks. It requires Linux and root.
//
// The cluster has private network, mount, host name and PID namespaces. It runs without
// authentication, which is safe because no other process can reach its ports.
package slurmcluster
