// Package slurmtest runs Debian's Slurm for tests.
//
//	cluster := slurmtest.Start(t, 2)
//	out, err := cluster.Command("sbatch", "--wrap", "hostname").CombinedOutput()
//
// Package slurmcluster describes how the cluster is isolated.
package slurmtest
