//go:build !linux

package sysmon

// Yield does nothing.
func Yield() {}
