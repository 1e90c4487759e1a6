package zkshell

import (
	"errors"
	"fmt"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// These exit codes match zkCli's.
const (
	exitFailed   = 1
	exitNotFound = 127 // unknown command
)

// A commandError is a failed command's message and exit code.
type commandError struct {
	text string
	code int
}

func (f *commandError) Error() string { return f.text }

func failf(format string, args ...any) error {
	return &commandError{text: fmt.Sprintf(format, args...), code: exitFailed}
}

// A keeperError is a ZooKeeper result code with the affected path, like Apache's KeeperException.
// In cases where zkCli reports no path, the path is the string "null".
type keeperError struct {
	code wire.Code
	path string
}

// toKeeperError converts a client error to a keeperError. It returns nil for nil.
func toKeeperError(err error, path string) error {
	if err == nil {
		return nil
	}
	return &keeperError{code: client.CodeOf(err), path: path}
}

// hasCode reports whether err is a keeperError with the given code.
func hasCode(err error, code wire.Code) bool {
	r, ok := errors.AsType[*keeperError](err)
	return ok && r.code == code
}

// noPath is what zkCli prints in place of a missing path.
const noPath = "null"

// errorPrefixes maps result codes to zkCli's messages, for the codes that have a message of their
// own. The path is appended to the message.
var errorPrefixes = map[wire.Code]string{
	wire.NoNode:                  "Node does not exist: ",
	wire.NoChildrenForEphemerals: "Ephemerals cannot have children: ",
	wire.NodeExists:              "Node already exists: ",
	wire.NotEmpty:                "Node not empty: ",
	wire.NotReadOnly:             "Not a read-only call: ",
	wire.InvalidACL:              "Acl is not valid : ",
	wire.NoAuth:                  "Insufficient permission : ",
	wire.BadArguments:            "Arguments are not valid : ",
	wire.BadVersion:              "version No is not valid : ",
	wire.QuotaExceeded:           "Quota has exceeded : ",
}

// Error returns the message that zkCli prints.
func (r *keeperError) Error() string {
	switch r.code {
	case wire.ReconfigInProgress:
		return "Another reconfiguration is in progress -- concurrent reconfigs not supported (yet)"
	case wire.NewConfigNoQuorum:
		return "No quorum of new config is connected and up-to-date with the leader of last committed config - try invoking reconfiguration after new servers are connected and synced"
	}
	if text, ok := errorPrefixes[r.code]; ok {
		return text + r.path
	}
	return r.exceptionText()
}

// exceptionText returns the message of Apache's KeeperException, which some zkCli commands print
// directly.
func (r *keeperError) exceptionText() string {
	text := "KeeperErrorCode = " + keeperName(r.code)
	if r.path == "" || r.path == noPath {
		return text
	}
	return text + " for " + r.path
}

// keeperNames are Apache's names of the codes (KeeperException.getCodeMessage).
var keeperNames = map[wire.Code]string{
	wire.OK:                           "ok",
	wire.SystemError:                  "SystemError",
	wire.RuntimeInconsistency:         "RuntimeInconsistency",
	wire.DataInconsistency:            "DataInconsistency",
	wire.ConnectionLoss:               "ConnectionLoss",
	wire.MarshallingError:             "MarshallingError",
	wire.NewConfigNoQuorum:            "NewConfigNoQuorum",
	wire.ReconfigInProgress:           "ReconfigInProgress",
	wire.Unimplemented:                "Unimplemented",
	wire.OperationTimeout:             "OperationTimeout",
	wire.BadArguments:                 "BadArguments",
	wire.APIError:                     "APIError",
	wire.NoNode:                       "NoNode",
	wire.NoAuth:                       "NoAuth",
	wire.BadVersion:                   "BadVersion",
	wire.NoChildrenForEphemerals:      "NoChildrenForEphemerals",
	wire.NodeExists:                   "NodeExists",
	wire.InvalidACL:                   "InvalidACL",
	wire.AuthFailed:                   "AuthFailed",
	wire.NotEmpty:                     "Directory not empty",
	wire.SessionExpired:               "Session expired",
	wire.InvalidCallback:              "Invalid callback",
	wire.SessionMoved:                 "Session moved",
	wire.NotReadOnly:                  "Not a read-only call",
	wire.EphemeralOnLocalSession:      "Ephemeral node on local session",
	wire.NoWatcher:                    "No such watcher",
	wire.ReconfigDisabled:             "Reconfig is disabled",
	wire.SessionClosedRequireSASLAuth: "Session closed because client failed to authenticate",
	wire.QuotaExceeded:                "Quota has exceeded",
	wire.ThrottledOp:                  "Op throttled due to high load",
}

func keeperName(code wire.Code) string {
	if name, ok := keeperNames[code]; ok {
		return name
	}
	return fmt.Sprintf("Unknown error %d", int32(code))
}
