package client

import (
	"os"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
)

// AttemptCredential returns the credential of the task that this process belongs to, or the zero Credential.
// An access file with the role client takes precedence, because it was installed for the account's commands.
// Files with higher roles belong to the machine's daemons.
func AttemptCredential() parent.Credential {
	c := parent.CredentialIn(os.Getenv)
	if c.Token == "" {
		return c
	}
	if path, _ := access.Find(); path != "" {
		if file, err := access.Read(path); err == nil && file.Role == task.RoleClient {
			return parent.Credential{}
		}
	}
	return c
}
