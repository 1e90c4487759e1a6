// Package slurmtest runs Debian's Slurm for tests.
//
//	cluster := slurmtest.Start(t, 2)
//	out, err := cluster.Command("sbatch", "--wrap", "hostname").CombinedOutput()
//
// The cluster has private network, mount, host name and PID namespaces. It runs without
// authentication, which is safe because no other process can reach its ports.
package slurmtest
