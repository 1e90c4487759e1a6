//go:build !linux

package sysmon

// Calm reports that the monitor stays as it is.
func Calm() bool { return false }

// StartCalm calls start.
func StartCalm(start func() error) error { return start() }

// StartedCalm reports that the monitor is as ever.
func StartedCalm() bool { return false }

// Exempt does nothing.
func Exempt() {}
