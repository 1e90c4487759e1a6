//go:build !linux

package zkserver

func swapDirs(a, b string) error { return swapDirsInSteps(a, b) }
