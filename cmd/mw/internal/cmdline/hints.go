package cmdline

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/worker"
)

// HintFor is what to do about err, if we know.
func HintFor(err error) string {
	if f, ok := errors.AsType[*Failure](err); ok && f.Hint != "" {
		return f.Hint
	}
	if u, ok := errors.AsType[*submit.UnknownError](err); ok {
		if !u.Repeatable() {
			return "the task may have run and been deleted since: check what it has done before you submit it again"
		}
		return fmt.Sprintf("repeat the command with --key %s while finished tasks are kept: it finds the task if there is one", u.Key)
	}
	if k, ok := errors.AsType[*submit.KeyUsedError](err); ok {
		return fmt.Sprintf("a key stands for one task, with its command and all its flags: \"mw status %s\" shows that one", k.Task)
	}
	if _, ok := errors.AsType[*submit.UnreachableError](err); ok {
		return ListenHint
	}
	if hint := TLSHint(err); hint != "" {
		return hint
	}
	switch {
	case errors.Is(err, coordinator.ErrNoServer) && WasConnected(err) && errors.Is(err, os.ErrDeadlineExceeded):
		return `somebody listens there, but does not answer: the server is paused or overloaded, or another program has the port`
	case errors.Is(err, coordinator.ErrNoServer) && WasConnected(err):
		return RejectedHint()
	case errors.Is(err, coordinator.ErrNoServer):
		return `start one with "mw dev" (all in one process) or "mw server", or name yours with --servers`
	case errors.Is(err, submit.ErrNoQueue):
		return `the first "mw master" or "mw worker" with these --servers makes it; commands for tasks do not, as it may be mistyped`
	case errors.Is(err, coordinator.ErrTooLarge):
		return "a task takes half a megabyte with its flags: put long input in a file"
	case errors.Is(err, syscall.EADDRINUSE):
		return "--listen 127.0.0.1:0 takes a free port"
	case errors.Is(err, worker.ErrInUse):
		return "each worker on a machine needs a --name of its own, or a --data; one that is stopping finishes its tasks first"
	case errors.Is(err, submit.ErrGone):
		return "it may have run: check what it has done before you submit it again"
	case errors.Is(err, submit.ErrNoTask):
		return `"mw ps" lists the tasks; finished ones are there for 30 days, unless "mw master" was told otherwise`
	case errors.Is(err, submit.ErrNoWorker):
		return `"mw workers" lists them`
	case errors.Is(err, submit.ErrNoLimit):
		return `"mw limit" lists them`
	}
	return ""
}

// WasConnected reports whether err came after a connection was made.
func WasConnected(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op != "dial"
	}
	return errors.Is(err, io.EOF)
}

// ListenHint is what makes a worker's output readable from elsewhere.
const ListenHint = "if that worker has died, its tasks run elsewhere within a minute; else let connections from here to that address through, or start the worker with --listen HOST:PORT where it can be reached"

// TLSHint is what to do about a connection that was not made for the sake of TLS.
func TLSHint(err error) string {
	if hint := AccessHint(err); hint != "" {
		return hint
	}
	if errors.Is(err, access.ErrRefused) {
		return "servers take clients whose certificates come from a CA of theirs: show yours with --tls-cert and --tls-key"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "name servers as their certificates do"
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "--tls-ca names the file with the CA that the servers' certificates come from"
	}
	if errors.Is(err, access.ErrNoTLS) {
		return "that is no port for TLS: name the one that is, or leave --tls, --tls-ca and --tls-cert away"
	}
	return ""
}

// RejectedHint is about a server that hangs up on a connection without TLS.
func RejectedHint() string {
	if path := access.Hidden(); path != "" {
		return fmt.Sprintf(`somebody listens there, but takes no clients without an access file, and you may not read %s: try sudo, or have "mw access issue --role client" make one for you`, path)
	}
	return `somebody listens there, but takes no clients, or none without an access file ("mw access --help"): "mw doctor" finds out why`
}

// AccessHint is what to do about a connection that was not made with an access file.
func AccessHint(err error) string {
	if _, ok := errors.AsType[*access.FileError](err); !ok {
		return ""
	}
	const another = `"mw access issue", where the servers' authority is, makes another file for this machine`
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return "the time of a server's access file is up, or the clocks are apart"
	}
	switch {
	case errors.Is(err, access.ErrNoTLS):
		return "--access none, or MW_ACCESS=none, uses no file and no TLS"
	case errors.Is(err, access.ErrRefused):
		return "this file has expired, or is not from the authority of the servers: " + another
	}
	return another
}
