//go:build !race

package sysmon

// See race_linux.go.

func raceBeforeWrite([]byte) {}

func raceAfterRead([]byte) {}
