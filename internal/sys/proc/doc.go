// Package proc finds, signals, limits and measures the processes of a command, and manages its cgroup.
//
// It reads /proc. On other systems it finds no processes, and signals reach only the first process or its process group.
package proc
