package owners

import "encoding/json"

const (
	// UsagePath is the znode in which the master saves a list of [Usage] for its successor.
	UsagePath = "/fair-share"

	// MaxUsages is the maximum length of that list.
	MaxUsages = 2000
)

// A Usage is an owner's dominant share of one queue, expressed in slots.
type Usage struct {
	Queue   string  `json:"queue"`
	Owner   string  `json:"owner"`
	Average float64 `json:"average"`
	Current float64 `json:"current,omitempty"`
}

// EncodeUsages returns the data of [UsagePath].
func EncodeUsages(list []Usage) []byte {
	data, _ := json.Marshal(list) // the numbers are finite
	return data
}

// ParseUsages is the inverse of [EncodeUsages]. Malformed data has no entries.
func ParseUsages(data []byte) (list []Usage) {
	if json.Unmarshal(data, &list) != nil {
		return nil
	}
	return list
}
