package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/certexpiry"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/task"
)

func findBadAccessFile(f *Facts) (found []Finding, known bool) {
	if f.AccessErr != nil {
		text := strings.TrimPrefix(f.AccessErr.Error(), "access: ")
		if e, ok := errors.AsType[*fs.PathError](f.AccessErr); ok {
			text = e.Path + ": " + e.Err.Error()
		}
		found = append(found, Finding{
			Text: text, Do: "issue a new file with mw access issue on the machine that has the authority, or run without one: --access none",
		})
	}
	return found, true
}

// findOpenService reports whether unauthenticated clients, or clients with any role, can submit
// tasks and thereby run commands on every worker.
func findOpenService(f *Facts) (found []Finding, known bool) {
	if !f.Queue.OpenToAll {
		return nil, true
	}
	do := "give each machine an access file with mw access new; until then, block that port with a firewall"
	if f.Access {
		do = "run mw access enforce once every machine has its access file, then start the servers without --insecure"
	}
	for _, s := range f.distinctServers() {
		if s.Err == nil && s.Open && s.Strangers {
			at := s.Addr
			if s.At.Addr().IsLoopback() { // do not print the loopback address, because other machines use a different one
				at = fmt.Sprintf("port %d of this machine", s.At.Port())
			}
			found = append(found, Finding{
				About: s.Addr, Text: "anyone who can reach " + at + " can run commands on every worker",
				Do: do,
			})
		}
	}
	if len(found) == 0 && f.Access {
		found = append(found, Finding{
			Text: "anyone with an access file, even a viewer, can run commands on every worker", Do: "run mw access enforce once every machine has its access file",
		})
	}
	return found, true
}

func findPlainConnections(f *Facts) (found []Finding, known bool) {
	for _, s := range f.distinctServers() {
		if s.Err == nil && !s.Here && !s.Encrypted {
			found = append(found, Finding{
				About: s.Addr, Text: "the connection to " + s.Addr + " is not encrypted: anyone on the network path can read and change the traffic",
				Do: "use an access file, or --tls-ca",
			})
		}
	}
	return found, slices.ContainsFunc(f.Servers, func(s Server) bool { return s.Err == nil })
}

// A namedKeyFile is a private key file, with the display name of the process or machine that uses
// it.
type namedKeyFile struct {
	name string
	machine.KeyFile
}

// keyFiles returns the key files of this machine, the active master and the workers. It lists this
// machine's files only once.
func (f *Facts) keyFiles() (all []namedKeyFile) {
	for _, k := range f.Keys {
		all = append(all, namedKeyFile{"this machine", k})
	}
	if f.Queue == nil {
		return all
	}
	note := func(name, host string, k *machine.KeyFile) {
		if k != nil && !(host == f.Host && slices.ContainsFunc(f.Keys, func(own machine.KeyFile) bool { return own.Path == k.Path })) {
			all = append(all, namedKeyFile{name, *k})
		}
	}
	if f.Queue.Leads && f.Queue.Master.Err == nil {
		note("the active master", f.Queue.Master.Host, f.Queue.Master.Key)
	}
	for _, w := range f.liveWorkers() {
		if w.Answer.Err == nil {
			note(w.Instance, w.Answer.Host, w.Answer.Key)
		}
	}
	return all
}

func findReadableKeys(f *Facts) (found []Finding, known bool) {
	for _, k := range f.keyFiles() {
		if k.Open {
			found = append(found, Finding{
				About: k.name, Text: fmt.Sprintf("every user on the machine can read the private key of %s, %s", k.name, k.Path), Do: "chmod 600 " + k.Path,
			})
		}
	}
	return found, f.Queue != nil
}

func findExpiringCertificates(f *Facts) (found []Finding, known bool) {
	note := func(name, file string, issued, expires time.Time) {
		left := expires.Sub(f.Now)
		if expires.IsZero() || !certexpiry.Due(issued, expires, f.Now) {
			return
		}
		found = append(found, Finding{
			About: name, Text: fmt.Sprintf("the certificate of %s%s %s", name, file, expiryText(left)),
			Do: "renew it with mw access issue, or renew all certificates with mw access renew --days N; if its CA expires first, replace the CA",
		})
	}
	for _, s := range f.distinctServers() {
		if s.Err == nil {
			note(s.Addr, "", s.Issued, s.Expires)
		}
	}
	for _, k := range f.keyFiles() {
		note(k.name, ", in "+k.Path+",", k.Issued, k.Expires)
	}
	found = append(found, f.expiringTLSFiles()...)
	if f.Queue == nil {
		return found, false
	}
	if k := f.Queue.Master.APICertificate; k != nil && !k.Expires.IsZero() && certexpiry.Due(k.Issued, k.Expires, f.Now) {
		found = append(found, Finding{
			About: k.Path, Text: fmt.Sprintf("the certificate of the HTTP API, in %s, %s", k.Path, expiryText(k.Expires.Sub(f.Now))),
			Do: "replace the file on every master; masters reload it automatically",
		})
	}
	return found, true
}

// expiringTLSFiles checks the files that --tls-cert and --tls-ca name on this machine, the master and the workers.
func (f *Facts) expiringTLSFiles() (found []Finding) {
	keys := f.keyFiles()
	note := func(name string, certificate, ca *machine.KeyFile) {
		for i, k := range []*machine.KeyFile{certificate, ca} {
			if k == nil || k.Expires.IsZero() || !certexpiry.Due(k.Issued, k.Expires, f.Now) || slices.Contains(keys, namedKeyFile{name, *k}) {
				continue
			}
			kind := []string{"certificate", "CA"}[i]
			found = append(found, Finding{
				About: name, Text: fmt.Sprintf("the %s of %s, in %s, %s", kind, name, k.Path, expiryText(k.Expires.Sub(f.Now))),
				Do: "replace the file",
			})
		}
	}
	note("this machine", f.certificate, f.ca)
	if f.Queue != nil {
		note("the active master", f.Queue.Master.Certificate, f.Queue.Master.CA)
		for _, w := range f.liveWorkers() {
			note(w.Instance, w.Answer.Certificate, w.Answer.CA)
		}
	}
	return found
}

func expiryText(left time.Duration) string {
	if left <= 0 {
		return "has expired"
	}
	return "expires in " + roughDuration(left)
}

func findKeysExposedToCommands(f *Facts) (found []Finding, known bool) {
	var names []string
	for _, w := range f.liveWorkers() {
		runs := w.Commands == nil || *w.Commands
		if w.Answer.Err == nil && w.Answer.Key != nil && w.Answer.RunAs == "" && runs {
			names = append(names, w.Instance)
		}
	}
	if len(names) > 0 {
		slices.Sort(names)
		found = append(found, Finding{
			About: names[0], Text: fmt.Sprintf("commands can read their worker's private key and use it to act as a %s: %s", task.RoleWorker, joinNames(names)),
			Do: "start workers as root, with --run-as USER",
		})
	}
	return found, len(f.liveWorkers()) > 0
}
