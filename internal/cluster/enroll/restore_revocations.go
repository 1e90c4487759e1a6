package enroll

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
)

// keyPaths are the znodes of the keys that an operator revokes by deleting them. The seal key also signs attempt tokens.
var keyPaths = []string{secret.KeyPath, secret.EnvironmentKeyPath, secret.PrivateEnvironmentKeyPath}

// credentialKinds names the credentials by their parent znode.
var credentialKinds = map[string]string{task.TokensPath: "API token", TokensPath: "join token", HostsPath: "host"}

// isRevocable reports whether a znode holds a credential, a key or a secret.
func isRevocable(znode string) bool {
	return credentialKinds[path.Dir(znode)] != "" || slices.Contains(keyPaths, znode) || secretName(znode) != ""
}

// secretName returns NAME for a shared secret, OWNER/NAME for a private secret, and "" for another znode.
func secretName(znode string) string {
	switch dir := path.Dir(znode); {
	case dir == secret.SharedPath:
		return path.Base(znode)
	case path.Dir(dir) == secret.PrivatePath:
		return strings.TrimPrefix(znode, secret.PrivatePath+"/")
	}
	return ""
}

// replacedKeys returns the keys of the tasks' source that were deleted or replaced later.
func (p *RestorePlan) replacedKeys() (znodes []string) {
	for _, znode := range keyPaths {
		old, existed := p.Tasks.watched[znode]
		if current, exists := p.Credentials.watched[znode]; existed && (!exists || current.Mtime > old.Mtime || current.Mzxid > old.Mzxid) {
			znodes = append(znodes, znode)
		}
	}
	return znodes
}

// changedSecrets returns the secrets of the tasks' source that were deleted or changed later. Like all other data
// of users, they return to the time of the backup, unless their owner was removed.
func (p *RestorePlan) changedSecrets() (names []string) {
	for _, znode := range slices.Sorted(maps.Keys(p.Tasks.watched)) {
		if p.stopped.deletes(znode) {
			continue
		}
		current, exists := p.Credentials.watched[znode]
		if name := secretName(znode); name != "" && (!exists || !bytes.Equal(current.Data, p.Tasks.watched[znode].Data)) {
			names = append(names, name)
		}
	}
	return names
}

// undoneRevocations returns the credentials that the plan keeps, although they are older than the backup and missing
// from it. The server's data has them if it was itself restored from an earlier backup.
func (p *RestorePlan) undoneRevocations() (names []string) {
	for _, znode := range slices.Sorted(maps.Keys(p.Credentials.watched)) {
		_, isInBackup := p.Tasks.watched[znode]
		isOlder := p.Credentials.watched[znode].Ctime < p.Tasks.Time.UnixMilli()
		if kind := credentialKinds[path.Dir(znode)]; kind != "" && isOlder && !isInBackup {
			names = append(names, kind+" "+path.Base(znode))
		}
	}
	return names
}
