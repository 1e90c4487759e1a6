package placement

import "github.com/mwqueue/mw/internal/record/workerhealth"

// A Worker holds the content of one worker instance's znodes, as read by a client or as reported by the master.
type Worker struct {
	Instance     string              `json:"instance"`
	Alive        bool                `json:"alive"`
	Registration string              `json:"registration"`
	Drained      bool                `json:"drained,omitempty"`
	Health       workerhealth.Record `json:"health,omitzero"`
	Units        []string            `json:"units,omitempty"` // the names of its assignment znodes
	Zxid         int64               `json:"-"`               // the server's zxid when a client listed the units
}
