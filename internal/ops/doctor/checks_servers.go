package doctor

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These errors explain why a running server is unavailable to this client. Each text continues a
// sentence that starts with the server's address.
var (
	ErrNotReady           = errors.New("is not serving: it is starting, or its ensemble has no quorum")
	ErrWantsTLS           = errors.New("accepts only TLS connections")
	ErrNoTLS              = errors.New("does not use TLS")
	ErrCertificateRefused = errors.New("accepts only clients with a certificate from its own authority")
)

// distinctServers returns the configured servers, omitting any address that is an alias of another
// server.
func (f *Facts) distinctServers() []Server {
	return slices.DeleteFunc(slices.Clone(f.Servers), func(s Server) bool { return s.SameAs != "" })
}

func findUnavailableServers(f *Facts) (found []Finding, known bool) {
	for _, s := range f.distinctServers() {
		if s.Err != nil {
			text, do := explainServerError(s.Err)
			found = append(found, Finding{About: s.Addr, Text: s.Addr + " " + text, Do: do})
		}
	}
	return found, len(f.Servers) > 0
}

// explainServerError returns a description of a connection error and a remedy. The description
// continues a sentence that starts with the server's address.
func explainServerError(err error) (text, do string) {
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		if e.IsNotFound {
			return "is an unknown host name", "correct the name in --servers, MW_SERVERS or the access file, or add it to DNS or /etc/hosts"
		}
		return "cannot be looked up: " + e.Err, "check this machine's name server in /etc/resolv.conf"
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		return "has a certificate that has expired, or one of the clocks is wrong", "issue a new certificate with mw access issue"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "has a certificate for a different host name", "use a name from its certificate in --servers"
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "has a certificate from an authority that this machine does not trust", "use the access file or the --tls-ca that belongs to this cluster"
	}
	for _, row := range []struct {
		err      error
		text, do string
	}{
		{syscall.ECONNREFUSED, "refuses connections: nothing listens there", `start "mw server" there, or correct --servers`},
		{syscall.EHOSTUNREACH, "cannot be reached: there is no route to it", "check that its machine is up and that this machine can reach its network"},
		{syscall.ENETUNREACH, "cannot be reached: there is no route to it", "check that its machine is up and that this machine can reach its network"},
		{ErrWantsTLS, ErrWantsTLS.Error(), "use an access file, or --tls-ca and --tls-cert"},
		{ErrCertificateRefused, ErrCertificateRefused.Error(), "use an access file from that authority, or --tls-cert"},
		{ErrNoTLS, ErrNoTLS.Error(), "use its TLS port, or connect without TLS: pass --access none and no --tls flags"},
		{ErrNotReady, ErrNotReady.Error(), "start the other members, and check them with mw server status"},
	} {
		if errors.Is(err, row.err) {
			return row.text, row.do
		}
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() || errors.Is(err, os.ErrDeadlineExceeded) {
		return "does not answer", "check that it is running and not blocked by a firewall"
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return ErrNoTLS.Error(), "use its TLS port, or connect without TLS: pass --access none and no --tls flags"
	}
	if errors.Is(err, socket.ErrPeerRefused) {
		return "refuses you: " + socket.PeerExplanation, socket.PeerRemedy
	}
	if errors.Is(err, socket.ErrForeignServer) {
		_, cause, _ := strings.Cut(err.Error(), socket.ErrForeignServer.Error()+": ")
		return "is not trusted: " + cause, socket.OwnQueueRemedy
	}
	return "is not serving: " + rootCause(err).Error(), "check the server's log"
}

func findNoLeader(f *Facts) (found []Finding, known bool) {
	all, leads := f.distinctServers(), false
	for _, s := range all {
		known = known || s.Mode != ""
		leads = leads || s.Mode == "leader"
		if s.Mode == "standalone" {
			leads = true
			if len(all) > 1 {
				found = append(found, Finding{
					About: s.Addr, Text: s.Addr + " is a standalone server: its clients see a different queue than the other servers' clients",
					Do: "start each server with the full member list, using --member or server.N lines",
				})
			}
		}
	}
	// If the queue is readable, there is a leader, even if it is not among the configured servers.
	if known && !leads && f.Queue == nil {
		found = append(found, Finding{Text: "the ensemble has no leader", Do: "start a majority of the members, and check their logs"})
	}
	return found, known
}

func findNoQueue(f *Facts) (found []Finding, known bool) {
	switch err := f.QueueErr; {
	case errors.Is(err, submit.ErrNoQueue):
		found = append(found, Finding{Text: "the servers have no queue at the path in --servers", Do: `correct the path after the "/", or start the first "mw master" there`})
	case errors.Is(err, coordinator.ErrNoAuth):
		found = append(found, Finding{Text: "the servers do not let this machine read the queue", Do: "use an access file from this cluster's authority; mw access issue creates one"})
	case errors.Is(err, coordinator.ErrNoServer):
		found = append(found, Finding{Text: "the servers are running, but do not give this machine a session: " + rootCause(err).Error(), Do: "check their logs, and whether they require SASL or have reached the connection limit maxClientCnxns"})
	case errors.Is(err, task.ErrOldRelease):
		found = append(found, Finding{Text: err.Error(), Do: "use the cluster's own release of mw until then"})
	case err != nil:
		found = append(found, Finding{Text: "the queue could not be read: " + rootCause(err).Error(), Do: "run mw doctor again"})
	}
	return found, f.Queue != nil
}

// findFewMembers reports poor fault tolerance. There are three cases: a cluster of several machines
// has a single server, the number of voting servers is even, or this machine is configured with
// only one of several servers.
func findFewMembers(f *Facts) (found []Finding, known bool) {
	all, voters := f.distinctServers(), 0
	if f.Queue != nil {
		voters = f.Queue.Voters
	}
	if slices.ContainsFunc(all, func(s Server) bool { return s.Mode == "standalone" }) {
		voters = 1
	}
	switch {
	case voters == 0:
		return nil, false
	case voters == 1 && f.isOnSeveralMachines():
		found = append(found, Finding{Text: "there is only one server: the whole cluster stops while its machine is down", Do: "run three servers; see docs/operations/ensembles.md"})
	case voters > 1 && voters%2 == 0:
		found = append(found, Finding{
			Text: fmt.Sprintf("%d voting servers tolerate no more failures than %d", voters, voters-1), Do: "add or remove one server with mw server members",
		})
	}
	if voters > 1 && len(all) == 1 {
		found = append(found, Finding{
			About: all[0].Addr, Text: fmt.Sprintf("only %s of the %d servers is configured here: if it fails, this machine loses the queue", all[0].Addr, voters),
			Do: "list all servers in --servers, MW_SERVERS or the access file",
		})
	}
	return found, true
}

// isOnSeveralMachines reports whether any server or worker is known to run on another machine.
func (f *Facts) isOnSeveralMachines() bool {
	if slices.ContainsFunc(f.Servers, func(s Server) bool { return s.Err == nil && !s.Here }) {
		return true
	}
	return f.Queue != nil && slices.ContainsFunc(f.Queue.Workers, func(w Worker) bool { return w.Host != "" && w.Host != f.Host })
}

// maxBehind is the largest acceptable replication lag, in writes. It amounts to a few seconds under
// heavy load.
const maxBehind = 50_000

func findLaggingServers(f *Facts) (found []Finding, known bool) {
	for _, s := range f.distinctServers() {
		known = known || s.Mode == "leader" || s.Mode == "standalone"
		if s.Behind > maxBehind {
			found = append(found, Finding{
				About: s.Addr, Text: fmt.Sprintf("%s is %d writes behind: its clients read stale data", s.Addr, s.Behind),
				Do: `check whether its disk or network is slow, using mw server status`,
			})
		}
	}
	return found, known
}

// maxLatency is the mean server latency above which users notice slow submits.
const maxLatency = 100 * time.Millisecond

func findSlowServers(f *Facts) (found []Finding, known bool) {
	for _, s := range f.distinctServers() {
		known = known || s.Mode != ""
		if s.Latency > maxLatency {
			found = append(found, Finding{
				About: s.Addr, Text: fmt.Sprintf("%s takes %s per request on average", s.Addr, s.Latency.Round(time.Millisecond)),
				Do: "put its data on a dedicated disk, and check whether its machine is swapping",
			})
		}
	}
	return found, known
}

func findShortSessions(f *Facts) (found []Finding, known bool) {
	if f.Queue == nil || f.Queue.Granted == 0 {
		return nil, false
	}
	if q := f.Queue; q.Granted < q.Asked {
		found = append(found, Finding{
			Text: fmt.Sprintf("the servers limit the session timeout to %s instead of %s: running tasks are interrupted if the servers are down for %s",
				shortDuration(q.Granted), shortDuration(q.Asked), shortDuration(q.Granted*6/10)),
			Do: fmt.Sprintf("set maxSessionTimeout=%d in each server's zoo.cfg, or with mw server --set", q.Asked.Milliseconds()),
		})
	}
	return found, true
}
