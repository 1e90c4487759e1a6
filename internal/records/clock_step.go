package records

import (
	"encoding/json"
	"time"
)

// ClockStepPath is the znode in which the master records the latest [ClockStep].
const ClockStepPath = "/clock-step"

// A ClockStep is a sudden change of the servers' clock.
type ClockStep struct {
	From time.Time `json:"from"` // the time that the master expected
	To   time.Time `json:"to"`   // the time that the servers reported instead
}

// ParseClockStep returns the step in the data of [ClockStepPath], or the zero value.
func ParseClockStep(data []byte) (s ClockStep) {
	_ = json.Unmarshal(data, &s) // Malformed data counts as absent.
	return s
}

// Encode returns the data of [ClockStepPath].
func (s ClockStep) Encode() []byte {
	data, _ := json.Marshal(s) // The times come from znodes, so they are valid.
	return data
}

// Size returns how far the clock has moved. It is negative if the clock was set back.
func (s ClockStep) Size() time.Duration { return s.To.Sub(s.From) }
