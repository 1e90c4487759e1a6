package seal

import (
	"crypto/hmac"
	"fmt"
)

// JoinProof signs a verified owner's permission for the holder of a key to start a step in a task.
func (k Key) JoinProof(taskID, owner, launcherKey string) string {
	return k.mac("join", fmt.Appendf(nil, "%q %q %q", taskID, owner, launcherKey), "")
}

// IsJoinProof reports whether [Key.JoinProof] has returned the proof for the other arguments.
func (k Key) IsJoinProof(proof, taskID, owner, launcherKey string) bool {
	return len(k) > 0 && hmac.Equal([]byte(proof), []byte(k.JoinProof(taskID, owner, launcherKey)))
}
