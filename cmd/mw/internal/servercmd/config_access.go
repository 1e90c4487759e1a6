package servercmd

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

// A server's access file is a complete configuration. It lists the members and their client
// addresses, holds the certificate and private key for all connections, and names the certificate
// authority to trust. A flag overrides only its own setting, and the other settings still come from
// the access file.

// A serverAccess is this server's parsed access file.
type serverAccess struct {
	path string
	*access.File
	servers []zoocfg.Server // the listed servers, sorted by member ID

	// clients is the address on which the server listens for clients. It is "" if flags set that
	// address.
	clients string

	// The closed field is true if every client must have an access file.
	closed bool
}

// useAccess reads this machine's access file and uses it for every setting that no flag has set. If
// there is no access file with the server role, only the flags apply.
func (s *settings) useAccess(c *cli.Context) error {
	path, file, err := connect.AccessFile(c)
	switch {
	case err != nil || file == nil || file.Identity != access.X509:
		return err
	case file.Role != task.RoleServer:
		return s.refuseRole(c, path, file)
	}
	if err := file.CheckTime(time.Now()); err != nil {
		return &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: cmdline.AccessHint(err)}
	}
	a := &serverAccess{path: path, File: file}
	if a.servers, err = memberList(file); err != nil {
		return configError(fmt.Errorf("%s: servers: %w", path, err))
	}
	s.access, s.Servers = a, a.servers
	s.useAccessForTLS(c)
	return s.locateSelf(c)
}

// refuseRole handles an access file that lacks the server role. If --access named the file,
// refuseRole returns an error. Otherwise it only prints a notice.
func (s *settings) refuseRole(c *cli.Context, path string, file *access.File) error {
	if cmdline.GlobalContext(c, "access") != nil {
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s has the role %s, but clients trust a server only if its access file has the role \"server\"", path, file.Role),
			Code: cmdline.ExitUsage,
			Hint: `create a file with "mw access issue --role server", or use --access none`,
		}
	}
	console.Notef("%s has the role %s, so this server ignores it; connect with --access none", path, file.Role)
	return nil
}

// useAccessForTLS uses the access file as the certificate, private key and CA, unless flags or
// zoo.cfg keys name other files.
func (s *settings) useAccessForTLS(c *cli.Context) {
	open := c.Bool("insecure")
	if !c.IsSet("tls-cert") && !c.IsSet("tls-ca") && !s.Given("ssl.keyStore.location") {
		s.TLS.KeyStore, s.TLS.TrustStore = s.access.path, s.access.path
		s.trustServers(c)
	}
	if !c.IsSet("peer-cert") && !c.IsSet("peer-ca") && !s.Given("ssl.quorum.keyStore.location") {
		s.PeerTLS = zoocfg.PeerTLS{On: !open, Unify: open, KeyStore: s.access.path, TrustStore: s.access.path, AnyName: true}
	}
}

// trustServers grants superuser rights to clients that have the server role, and enables
// reconfiguration and the mntr command. Explicit settings take precedence.
func (s *settings) trustServers(c *cli.Context) {
	if !s.Given("X509AuthenticationProvider.superUser") {
		s.X509SuperUser = "CN=mw-" + task.RoleServer.String()
	}
	if !s.Given("reconfigEnabled") {
		s.Reconfig = true
	}
	if !c.IsSet("words") && !s.Given("4lw.commands.whitelist") {
		s.Words = append(s.Words, "mntr")
	}
}

// locateSelf finds this server in the access file's list and derives its listen addresses.
func (s *settings) locateSelf(c *cli.Context) error {
	a := s.access
	self, err := a.self(c)
	switch {
	case c.IsSet("listen") && !c.IsSet("tls-listen"):
		a.clients = c.String("listen")
		if _, _, err := net.SplitHostPort(a.clients); err != nil {
			return cmdline.Usagef(c, "--listen: %q is not an address such as 127.0.0.1:2181", a.clients)
		}
	case c.IsSet("tls-listen") || s.Given("clientPort") || s.Given("secureClientPort"):
	case err != nil:
		return err
	default:
		a.clients = joinPort(self.host(), self.ClientPort)
	}
	s.PortUnification = s.PortUnification || a.clients != "" && c.Bool("insecure")
	if c.IsSet("member") || len(a.servers) < 2 {
		return nil // the flags list the members, or the server is standalone
	}
	s.id, s.ListenOnAll = self.ID, self.host() == ""
	return err
}

// requiresAccessFile reports whether every client must have an access file, and records the answer.
// If so, remote requests for metrics and for the AdminServer need an access file as well.
func (s *settings) requiresAccessFile(t *zkserver.TLS) bool {
	if s.access == nil {
		return false
	}
	s.access.closed = t.Listen != "" && !t.Unify && t.CA == s.access.path && t.ClientAuth == tls.RequireAndVerifyClientCert
	return s.access.closed
}

// printAccessSummary prints which connections are encrypted and which clients are accepted.
func (s *settings) printAccessSummary(cfg *zkserver.Config) {
	if s.access == nil || cfg.TLS.CA != s.access.path {
		return
	}
	who := s.access.path + ": "
	if len(cfg.Ensemble.Members) > 0 {
		who += fmt.Sprintf("this is member %d. ", cfg.Ensemble.Number)
	}
	whose := "connections"
	if len(cfg.Ensemble.Members) > 0 && s.PeerTLS.TrustStore != s.access.path {
		whose += " from clients"
	}
	switch {
	case cfg.TLS.Unify || cfg.Ensemble.TLS.TakePlain:
		console.Notef("WARNING: %sBecause of --insecure, unencrypted clients without an access file are also accepted: %s. Remove the flag once all machines have access files", who, danger)
	case !cfg.TLS.Only:
		console.Notef("%sAll %s are encrypted and require an access file from the same authority, except at %s", who, whose, cfg.Listen)
	default:
		console.Notef("%sAll %s are encrypted and require an access file from the same authority", who, whose)
	}
}

// peerOffset is the distance from the client port to the peer port. It gives ZooKeeper's customary
// 2888 for 2181.
const peerOffset = 2888 - 2181

// electionOffset is the distance from the client port to the election port. mw does not use an
// election port, but each server line in /zookeeper/config must contain one.
const electionOffset = 3888 - 2181

// memberList converts the servers in an access file to ensemble members.
func memberList(file *access.File) ([]zoocfg.Server, error) {
	if file.Servers == "" {
		return nil, nil
	}
	addrs, _, err := coordinator.ParseServers(file.Servers)
	if err != nil {
		return nil, err
	}
	numbered, err := access.Number(file.Members, addrs)
	if err != nil {
		return nil, err
	}
	var list []zoocfg.Server
	for _, m := range numbered {
		host, text, err := net.SplitHostPort(m.Address)
		if err != nil {
			return nil, err
		}
		port, err := strconv.Atoi(text)
		if err != nil {
			return nil, err
		}
		if most := 1<<16 - 1 - electionOffset; port > most && len(numbered) > 1 {
			return nil, fmt.Errorf("%s: the port must be at most %d, because the peer ports are derived from it", m.Address, most)
		}
		list = append(list, zoocfg.Server{
			ID: m.Number, Addresses: []zoocfg.Address{{Host: host, Port: port + peerOffset, ElectionPort: port + electionOffset}}, ClientPort: port,
		})
	}
	slices.SortFunc(list, func(a, b zoocfg.Server) int { return a.ID - b.ID })
	return list, nil
}

// A listedServer is one of the servers in an access file.
type listedServer struct{ zoocfg.Server }

// host returns the host to listen on: the listed address if it is a loopback address, and otherwise
// "" for all interfaces.
func (l listedServer) host() string {
	if len(l.Addresses) > 0 && cmdline.IsLoopback(l.Addresses[0].Host) {
		return l.Addresses[0].Host
	}
	return ""
}

// self returns this machine's entry in the list. It is the entry selected by --id, or the entry
// whose host matches the access file.
func (a *serverAccess) self(c *cli.Context) (listedServer, error) {
	if c.IsSet("id") && !c.IsSet("member") && len(a.servers) > 1 {
		if i := slices.IndexFunc(a.servers, func(one zoocfg.Server) bool { return one.ID == c.Int("id") }); i >= 0 {
			return listedServer{a.servers[i]}, nil
		}
		return listedServer{}, cmdline.Usagef(c, "--id is %d, but %s lists the servers %s", c.Int("id"), a.path, formatServers(a.servers))
	}
	found, err := a.ofThisMachine()
	switch {
	case err != nil:
		return listedServer{}, err
	case len(found) == 1:
		return listedServer{found[0]}, nil
	case len(a.servers) == 0 || c.IsSet("member"):
		return listedServer{zoocfg.Server{ClientPort: 2181}}, nil
	case len(found) > 1:
		return listedServer{}, cmdline.Usagef(c, "%s lists %d servers on %s; select this one with --id N: %s", a.path, len(found), a.Name, formatServers(found))
	}
	return listedServer{}, &cmdline.Failure{
		Err:  fmt.Errorf("%s was issued for %s, which is not one of its servers: %s", a.path, a.Name, a.Servers),
		Code: cmdline.ExitUsage,
		Hint: "use the file that was issued for this machine, or fix the \"servers:\" line in every server's file",
	}
}

// ofThisMachine returns the listed servers whose host equals the machine name in the access file.
// If there are none, it returns the servers whose host is another name or IP address in the file's
// certificate.
func (a *serverAccess) ofThisMachine() ([]zoocfg.Server, error) {
	if found := serversOn(a.servers, a.Name); len(found) > 0 {
		return found, nil
	}
	pair, err := certs.ReadKeyPair(a.path, a.path)
	if err != nil {
		return nil, configError(err)
	}
	hosts := slices.Clone(pair.Leaf.DNSNames)
	for _, ip := range pair.Leaf.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return serversOn(a.servers, hosts...), nil
}

// serversOn returns the servers that run on any of the hosts.
func serversOn(servers []zoocfg.Server, hosts ...string) (found []zoocfg.Server) {
	for _, one := range servers {
		if slices.ContainsFunc(hosts, func(host string) bool { return sameHost(host, one.Addresses[0].Host) }) {
			found = append(found, one)
		}
	}
	return found
}

// formatServers formats servers as "1=zk1:2181, 2=zk2:2181".
func formatServers(servers []zoocfg.Server) string {
	var parts []string
	for _, one := range servers {
		parts = append(parts, fmt.Sprintf("%d=%s", one.ID, joinPort(one.Addresses[0].Host, one.ClientPort)))
	}
	return strings.Join(parts, ", ")
}

func sameHost(a, b string) bool {
	ip := net.ParseIP(a)
	return strings.EqualFold(a, b) || ip != nil && ip.Equal(net.ParseIP(b))
}
