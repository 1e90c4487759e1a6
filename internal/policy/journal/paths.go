package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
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

// RerunPrefix starts the name of the request in a mailbox that runs a failed step again. The name of the step's entry
// follows. With [SkipPrefix], version 1.2 does not count the request as a message.
const RerunPrefix = SkipPrefix + "rerun-"

// DeclaredName is the child of a task whose declared function has started, and must compensate after a cancellation.
const DeclaredName = "declared"

// DeclaredPath returns the path of a task's [DeclaredName].
func DeclaredPath(id task.ID) string { return task.Path(id) + "/" + DeclaredName }

// CancellingName is the child of a task that makes its function compensate. It is created between two attempts.
const CancellingName = "cancelling"

// CancellingPath returns the path of a task's [CancellingName].
func CancellingPath(id task.ID) string { return task.Path(id) + "/" + CancellingName }

// MailName is the child of a task that the master creates after the task's first message. A view of any other task
// need not read a mailbox.
const MailName = "mail"

// MessagePrefix returns the name of a topic's messages, without the sequence number.
func MessagePrefix(topic string) string { return Hash(topic) + "-" }

// Mail searches the names in a mailbox for the oldest message of a wait, and for a request to skip the wait.
func Mail(names []string, k Key) (message string, isSkipped bool) {
	if k.Kind == Receive {
		message = OldestMessage(names, k.Name)
	}
	return message, slices.Contains(names, SkipName(k))
}

// OldestMessage searches the names in a mailbox for the oldest message on a topic. It returns "" if there is none.
func OldestMessage(names []string, topic string) (message string) {
	prefix := MessagePrefix(topic)
	for _, name := range names {
		if strings.HasPrefix(name, prefix) && (message == "" || name < message) {
			message = name
		}
	}
	return message
}
