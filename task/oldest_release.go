package task

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/records"
)

// This file identifies the masters and workers that are too old to share a cluster with this release.
//
// The check uses capabilities instead of the version, because a program that embeds a master or worker publishes
// its own version or none.

const (
	oldestRelease    = "1.6.0"            // the oldest release from which a rolling upgrade works
	oldestCapability = records.CancelTree // new in oldestRelease
)

// ErrOldRelease reports a master or worker whose release of mw cannot share a cluster with this release.
var ErrOldRelease = errors.New("this release works only with mw " + oldestRelease + " or later")

// CheckRelease returns an error that wraps [ErrOldRelease] and names the remedy if the term's master is too old.
func (t Term) CheckRelease() error {
	return checkRelease("master", t.Version, t.Knows,
		"upgrade the cluster to "+oldestRelease+" first, or stop all of it and start this release on its data")
}

// CheckRelease returns an error that wraps [ErrOldRelease] and names the remedy if the worker is too old.
func (r Registration) CheckRelease() error {
	return checkRelease("worker", r.Version, r.Knows, "upgrade the worker")
}

// checkRelease accepts every program that does not list [WordSchedule]. All of mw's masters and workers list it
// since 1.0.0, but remote and hand-written workers do not. Release 0.1.0 lists nothing, and is treated like a
// hand-written program.
func checkRelease(role, version string, knows []string, remedy string) error {
	if !slices.Contains(knows, WordSchedule) || slices.Contains(knows, oldestCapability) {
		return nil
	}
	if version != "" {
		role += fmt.Sprintf(" (version %.40s)", version)
	}
	return fmt.Errorf("the %s is too old, because %w: %s", role, ErrOldRelease, remedy)
}
