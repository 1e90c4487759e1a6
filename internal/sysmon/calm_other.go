//go:build !linux

package sysmon

// Calm reports that the monitor stays as it is.
func Calm() bool { return false }

// Exempt does nothing.
func Exempt() {}
