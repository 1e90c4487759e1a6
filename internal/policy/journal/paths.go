package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/mwqueue/mw/task"
)

// These znodes are created on demand. See docs/internals/znodes.md.
const (
	RootPath      = task.GroupsPath + "/.durable"
	JournalsPath  = RootPath + "/journals"
	MailboxesPath = RootPath + "/mailboxes"
	SentPath      = RootPath + "/sent"
	WakeupsPath   = RootPath + "/wakeups"
)

// Hash returns a digest that is valid as the name of a znode.
func Hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// Path returns the parent of a journal's entries.
func Path(id task.ID) string { return JournalsPath + "/" + string(id) }

// EntryPath returns the znode of an entry.
func EntryPath(id task.ID, k Key) string { return Path(id) + "/" + Hash(k.String()) }

// MailboxPath returns the parent of a task's unread messages.
func MailboxPath(id task.ID) string { return MailboxesPath + "/" + string(id) }

// SkipPrefix starts the result of [SkipName].
const SkipPrefix = "skip-"

// SkipName returns the name of the request in a mailbox that ends a wait early.
func SkipName(k Key) string { return SkipPrefix + Hash(k.String()) }

// MessagePrefix returns the name of a topic's messages, without the sequence number.
func MessagePrefix(topic string) string { return Hash(topic) + "-" }

// Mail searches the names in a mailbox for the oldest message of a wait, and for a request to skip the wait.
func Mail(names []string, k Key) (message string, isSkipped bool) {
	prefix, skip := MessagePrefix(k.Name), SkipName(k)
	for _, name := range names {
		if k.Kind == Receive && strings.HasPrefix(name, prefix) && (message == "" || name < message) {
			message = name
		}
		isSkipped = isSkipped || name == skip
	}
	return message, isSkipped
}
