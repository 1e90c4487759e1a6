package records

import (
	"encoding/json"
	"fmt"
)

// CancelTree is the control verb of a bulk request that cancels its targets with their descendants. It is also the
// capability of masters to execute such a request.
const CancelTree = "cancel_tree"

// A treeRequest is the payload of a [CancelTree] request. P is the type of the sender's permission.
type treeRequest[P any] struct {
	Tasks      TaskSet `json:"tasks"`
	Permission *P      `json:"permission,omitempty"`
}

// TreePayload returns the payload of a [CancelTree] request. A nil permission covers every task.
func TreePayload[P any](roots TaskSet, permission *P) json.RawMessage {
	return encode(treeRequest[P]{roots, permission})
}

// ParseTreePermission returns the permission in the payload of a [CancelTree] request, or nil.
func ParseTreePermission[P any](payload []byte) (*P, error) {
	var r treeRequest[P]
	if err := json.Unmarshal(payload, &r); err != nil {
		return nil, fmt.Errorf("read the request's permission: %w", err)
	}
	return r.Permission, nil
}
