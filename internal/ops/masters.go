package ops

import (
	"context"
	"time"
)

// A MasterInfo describes a master process.
type MasterInfo struct {
	Addr    string    `json:"addr"`              // The master's address.
	Host    string    `json:"host,omitempty"`    // The host name of the master's machine.
	Role    string    `json:"role"`              // One of active and standby.
	API     string    `json:"api,omitempty"`     // The URL of its HTTP API and web UI.
	Version string    `json:"version,omitempty"` // The master's version of mw.
	Knows   string    `json:"knows,omitempty"`   // The master's capabilities, separated by commas.
	Since   time.Time `json:"since,omitzero"`    // When the master started.
}

// Masters lists the active master, followed by the standbys that are connected to it.
type Masters struct {
	Masters []MasterInfo `json:"masters"`         // The active master, followed by its standbys.
	Term    int          `json:"term,omitempty"`  // Increases with each leader election.
	Error   string       `json:"error,omitempty"` // Why the list is empty.
}

// Masters asks the active master for the list of masters.
func (d Direct) Masters(ctx context.Context) (Masters, error) {
	if active, err := d.client.Leads(ctx); err != nil || !active {
		return Masters{Masters: []MasterInfo{}, Error: "no master is active"}, err
	}
	ctx, cancel := context.WithTimeout(ctx, masterTimeout)
	defer cancel()
	var view struct { // A subset of master.View.
		Role    string
		Term    int
		Members []MasterInfo
	}
	if err := d.client.ReadBoard(ctx, &view); err != nil || view.Role != "leading" || len(view.Members) == 0 {
		return Masters{Masters: []MasterInfo{}, Error: "the active master does not respond"}, nil
	}
	for i := range view.Members {
		view.Members[i].Role = "standby"
	}
	view.Members[0].Role = "active"
	return Masters{Masters: view.Members, Term: view.Term}, nil
}
