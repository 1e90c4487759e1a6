// Package memoryreport defines how a coordination server reports its memory to clients.
package memoryreport

import "encoding/json"

// Path is a virtual znode of mw's server, outside every chroot. It supports only "getData". A watch fires at the first
// write after the limits have changed, or after the usage has changed by 256 KiB and by 1/64.
const Path = "/zookeeper/mw/memory"

// A Report is the data of [Path].
type Report struct {
	Used    int64 `json:"used"`    // the memory of all znodes, with their paths and overhead
	Limit   int64 `json:"limit"`   // the smallest known memory limit of a member
	Members int   `json:"members"` // the size of the ensemble
	Unknown int   `json:"unknown"` // the members whose limits this server has not received since its start
}

// Parse parses a report. Invalid data gives the zero Report.
func Parse(data []byte) (r Report) {
	if json.Unmarshal(data, &r) != nil {
		return Report{}
	}
	return r
}

// Encode is the inverse of [Parse].
func (r Report) Encode() []byte {
	data, _ := json.Marshal(r) // cannot fail: a report has only numbers
	return data
}

// Differs reports whether a client that has read old must be notified of r.
func (r Report) Differs(old Report) bool {
	change := max(r.Used-old.Used, old.Used-r.Used)
	r.Used = old.Used
	return r != old || change >= max(256<<10, old.Used/64)
}
