//go:build !race

package socket

// These hooks do nothing without the race detector. See race_linux.go.

func raceBeforeWrite([]byte) {}

func raceAfterRead([]byte) {}
