package placement

import (
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Worker holds the content of one worker instance's znodes, as read by a client or as reported by the master.
type Worker struct {
	Instance     string              `json:"instance"`
	Alive        bool                `json:"alive"`
	Registration string              `json:"registration"`
	Drained      bool                `json:"drained,omitempty"`
	Health       workerhealth.Record `json:"health,omitzero"`
	Units        []string            `json:"units,omitempty"` // the names of its assignment znodes
	Zxid         int64               `json:"-"`               // the server's zxid when a client listed the units

	// Disconnected holds the units that may still run although the worker is not alive, by the names of their znodes.
	// Only clients read it.
	Disconnected map[string]array.Assignment `json:"-"`

	// Tasks describes the tasks of the units. Only the master's list of all workers has it, and omits zero values.
	Tasks map[task.ID]Occupant `json:"tasks,omitempty"`
}

// An Occupant holds the properties of an assigned task that explain why other tasks wait.
type Occupant struct {
	Queue     string       `json:"queue,omitempty"` // empty for the default queue
	Needs     task.Amounts `json:"needs,omitempty"`
	Exclusive bool         `json:"exclusive,omitempty"`
	Nodes     int          `json:"nodes,omitempty"`
	Deaths    int          `json:"deaths,omitempty"`
	Array     *task.Array  `json:"array,omitempty"` // only the numbering of the elements
}
