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

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/worker"
)

// HintFor returns a suggested remedy for err, or "".
func HintFor(err error) string {
	if f, ok := errors.AsType[*Failure](err); ok && f.Hint != "" {
		return f.Hint
	}
	if u, ok := errors.AsType[*submit.UnknownError](err); ok {
		if !u.Repeatable() {
			return "the task may have run and then been deleted; check its effects before you submit it again"
		}
		return fmt.Sprintf("repeat the command with --key %s: if the task was created and is still retained, mw reuses it", u.Key)
	}
	if full, ok := errors.AsType[*submit.FullError](err); ok {
		return fullHint(full)
	}
	if k, ok := errors.AsType[*submit.KeyUsedError](err); ok {
		return fmt.Sprintf("an idempotency key identifies one task, including its command and flags; see \"mw status %s\"", k.Task)
	}
	if _, ok := errors.AsType[*submit.UnreachableError](err); ok {
		return ListenHint
	}
	if hint := TLSHint(err); hint != "" {
		return hint
	}
	switch {
	case errors.Is(err, socket.ErrPeerRefused):
		return socket.PeerRemedy
	case errors.Is(err, socket.ErrForeignServer):
		return socket.OwnQueueRemedy
	case errors.Is(err, coordinator.ErrNoServer) && WasConnected(err) && errors.Is(err, os.ErrDeadlineExceeded):
		return `the port is open but does not respond: the server is paused or overloaded, or another program uses the port`
	case errors.Is(err, coordinator.ErrNoServer) && WasConnected(err):
		return RejectedHint()
	case errors.Is(err, coordinator.ErrNoServer):
		return `start a server with "mw dev" (all in one process) or "mw server", or select yours with "mw login" or --servers`
	case errors.Is(err, auth.ErrSignInExpired):
		return `run "mw login URL" on a terminal`
	case errors.Is(err, auth.ErrUnauthenticated):
		return `run "mw login" or set MW_TOKEN, with a token from single sign-on or from an administrator's "mw token create"`
	case errors.Is(err, submit.ErrNoQueue):
		return `check --servers for a typo; the chroot is created when the first "mw master" or "mw worker" starts`
	case errors.Is(err, coordinator.ErrTooLarge):
		return "a task, including its flags, is limited to half a megabyte; put long input in a file"
	case errors.Is(err, syscall.EADDRINUSE):
		return "use --listen 127.0.0.1:0 to pick a free port"
	case errors.Is(err, worker.ErrInUse):
		return "give each worker on a machine its own --name or --data; a stopping worker keeps its directory until its tasks finish"
	case errors.Is(err, submit.ErrGone):
		return "the task may have run; check its effects before you submit it again"
	case errors.Is(err, submit.ErrNoTask):
		return `"mw ps" lists the tasks; by default, finished tasks are kept for 30 days`
	case errors.Is(err, submit.ErrNoWorker):
		return `"mw workers" lists the workers`
	case errors.Is(err, submit.ErrNoLimit):
		return `"mw limit" lists the limits`
	case errors.Is(err, submit.ErrNoSecret):
		return `"mw secret" lists the secrets; with a token, removing a shared secret needs --shared`
	}
	return ""
}

// WasConnected reports whether err occurred after the TCP connection was established.
func WasConnected(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op != "dial"
	}
	return errors.Is(err, io.EOF)
}

// ListenHint is the remedy for a worker that clients cannot reach.
const ListenHint = "if the worker has died, its tasks are reassigned within a minute; otherwise allow connections to that address, or start the worker with a reachable --listen HOST:PORT"

// TLSHint returns the remedy for a failed TLS handshake, or "".
func TLSHint(err error) string {
	if hint := AccessHint(err); hint != "" {
		return hint
	}
	if errors.Is(err, access.ErrRefused) {
		return "the servers require a client certificate from their CA; pass it with --tls-cert and --tls-key"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "use the server names that are in the servers' certificates"
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "pass the CA that issued the servers' certificates with --tls-ca"
	}
	if errors.Is(err, access.ErrNoTLS) {
		return "this port does not use TLS; connect to the TLS port, or remove --tls, --tls-ca and --tls-cert"
	}
	return ""
}

// RejectedHint returns the remedy for a server that closes a plaintext connection.
func RejectedHint() string {
	if path := access.Hidden(); path != "" {
		return fmt.Sprintf(`the server requires an access file, and you cannot read %s; use sudo, or ask an administrator for a token from "mw token create", and run "mw login"`, path)
	}
	return `the server closed the connection: it is not ready, or it requires an access file (see "mw access --help"); run "mw doctor" for a diagnosis`
}

// AccessHint returns the remedy for a connection that failed because of an access file, or "".
func AccessHint(err error) string {
	if _, ok := errors.AsType[*access.FileError](err); !ok {
		return ""
	}
	const another = `run "mw access issue" on the machine that has the certificate authority to get a new file`
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return "a server's access file has expired, or the machines' clocks differ"
	}
	switch {
	case errors.Is(err, access.ErrNoTLS):
		return "use --access none or MW_ACCESS=none to connect without an access file and without TLS"
	case errors.Is(err, access.ErrRefused):
		return "the access file has expired or belongs to another cluster; " + another
	}
	return another
}
