//go:build !linux

package machine

import "golang.org/x/sys/unix"

func kindOf(*unix.Statfs_t) string { return "" }

func processLimit(string, int) int64 { return 0 }
