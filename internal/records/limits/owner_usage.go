package limits

import "encoding/json"

const (
	// OwnerUsagePath is the znode in which the master saves a list of [OwnerUsage] for its successor.
	OwnerUsagePath = "/fair-share"

	// MaxOwnerUsages is the maximum length of that list.
	MaxOwnerUsages = 2000
)

// An OwnerUsage is an owner's dominant share of one queue, expressed in slots.
//
//mw:record Past usage: One of up to 2,000 entries in /fair-share.
type OwnerUsage struct {
	Queue string `json:"queue"` // the queue that the entry describes
	Owner string `json:"owner"` // the owner that the entry describes

	// Average is the moving average of Current.
	Average float64 `json:"average"`

	// Current is the owner's dominant share of the queue, in slots, at the znode's modification time.
	Current float64 `json:"current,omitempty"`
}

// EncodeOwnerUsages returns the data of [OwnerUsagePath].
func EncodeOwnerUsages(list []OwnerUsage) []byte {
	data, _ := json.Marshal(list) // the numbers are finite
	return data
}

// ParseOwnerUsages is the inverse of [EncodeOwnerUsages]. Malformed data has no entries.
func ParseOwnerUsages(data []byte) (list []OwnerUsage) {
	if json.Unmarshal(data, &list) != nil {
		return nil
	}
	return list
}
