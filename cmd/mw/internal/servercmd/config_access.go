package servercmd

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

// A server's access file says all that a server must know: who the members are and where
// clients find them, the certificate and key for all connections, and whom to trust, which
// is who has a file of the same authority. Flags beat it, each its own part.

// An accessList is the access file of this server.
type accessList struct {
	path string
	*access.File
	servers []zoocfg.Server // of the list, by number

	// clients is the address for clients, or "" if flags say which.
	clients string

	// closed says that all clients must have a file.
	closed bool
}

// useAccess takes from this machine's access file what flags do not say. Without a file,
// or with one of another role, the server is as its flags say.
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
	a := &accessList{path: path, File: file}
	if a.servers, err = memberList(file); err != nil {
		return badFile(fmt.Errorf("%s: servers: %w", path, err))
	}
	s.access, s.Servers = a, a.servers
	s.secure(c)
	return s.place(c)
}

// refuseRole is about a file with which no server can prove that it is one.
func (s *settings) refuseRole(c *cli.Context, path string, file *access.File) error {
	if cmdline.GlobalContext(c, "access") != nil {
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s is a %s's, and clients trust only servers that have a server's", path, file.Role),
			Code: cmdline.ExitUsage,
			Hint: `"mw access issue --role server" makes files for servers; --access none does without`,
		}
	}
	console.Notef("%s is a %s's: this server goes without, and commands reach it with --access none", path, file.Role)
	return nil
}

// secure takes the file as certificate, key and CA, where flags name no others.
func (s *settings) secure(c *cli.Context) {
	open := c.Bool("insecure")
	if !c.IsSet("tls-cert") && !c.IsSet("tls-ca") && !s.Given("ssl.keyStore.location") {
		s.TLS.KeyStore, s.TLS.TrustStore = s.access.path, s.access.path
		s.trustServers(c)
	}
	if !c.IsSet("peer-cert") && !c.IsSet("peer-ca") && !s.Given("ssl.quorum.keyStore.location") {
		s.PeerTLS = zoocfg.PeerTLS{On: !open, Unify: open, KeyStore: s.access.path, TrustStore: s.access.path, AnyName: true}
	}
}

// trustServers lets who has a server's file do everything, and whoever may connect ask how
// the server is.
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

// place finds out which of the servers this one is, and so where it listens.
func (s *settings) place(c *cli.Context) error {
	a := s.access
	self, err := a.self(c)
	switch {
	case c.IsSet("listen") && !c.IsSet("tls-listen"):
		a.clients = c.String("listen")
		if _, _, err := net.SplitHostPort(a.clients); err != nil {
			return cmdline.Usagef(c, "--listen: %q is no address like 127.0.0.1:2181", a.clients)
		}
	case c.IsSet("tls-listen") || s.Given("clientPort") || s.Given("secureClientPort"):
	case err != nil:
		return err
	default:
		a.clients = joinPort(self.host(), self.ClientPort)
	}
	s.PortUnification = s.PortUnification || a.clients != "" && c.Bool("insecure")
	if c.IsSet("member") || len(a.servers) < 2 {
		return nil // flags say who the members are, or there is one server
	}
	s.id, s.ListenOnAll = self.ID, self.host() == ""
	return err
}

// closes notes whether all clients must have a file. Then so must who asks for metrics or
// the AdminServer from another machine.
func (s *settings) closes(t *zkserver.TLS) bool {
	if s.access == nil {
		return false
	}
	s.access.closed = t.Listen != "" && !t.Unify && t.CA == s.access.path && t.ClientAuth == tls.RequireAndVerifyClientCert
	return s.access.closed
}

// sayAccess says what is encrypted, and who is let in.
func (s *settings) sayAccess(cfg *zkserver.Config) {
	if s.access == nil || cfg.TLS.CA != s.access.path {
		return
	}
	who := s.access.path + ": "
	if len(cfg.Ensemble.Members) > 0 {
		who += fmt.Sprintf("this is member %d. ", cfg.Ensemble.Number)
	}
	whose := "connections"
	if len(cfg.Ensemble.Members) > 0 && s.PeerTLS.TrustStore != s.access.path {
		whose += " of clients"
	}
	switch {
	case cfg.TLS.Unify || cfg.Ensemble.TLS.TakePlain:
		console.Notef("WARNING: %sBy --insecure, who has no access file is let in, too, and without encryption: %s. Leave it away once all machines have their files", who, danger)
	case !cfg.TLS.Only:
		console.Notef("%sAll %s are encrypted and need an access file of the same authority, except those at %s", who, whose, cfg.Listen)
	default:
		console.Notef("%sAll %s are encrypted and need an access file of the same authority", who, whose)
	}
}

// peerOffset is how far above the port for clients that for the other members is: 2888
// for 2181, as everybody has it with ZooKeeper.
const peerOffset = 2888 - 2181

// electionOffset is the same for the port that a line of /zookeeper/config must have,
// and nobody uses here.
const electionOffset = 3888 - 2181

// memberList has the servers of a file as members.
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
			return nil, fmt.Errorf("%s: the port must be at most %d, since those for members are above it", m.Address, most)
		}
		list = append(list, zoocfg.Server{
			ID: m.Number, Addresses: []zoocfg.Address{{Host: host, Port: port + peerOffset, ElectionPort: port + electionOffset}}, ClientPort: port,
		})
	}
	slices.SortFunc(list, func(a, b zoocfg.Server) int { return a.ID - b.ID })
	return list, nil
}

// A listedServer is one of the list in an access file.
type listedServer struct{ zoocfg.Server }

// host is where it listens: on all addresses of its machine, unless the list has one that
// no other machine can reach.
func (l listedServer) host() string {
	if len(l.Addresses) > 0 && daemon.IsLoopback(l.Addresses[0].Host) {
		return l.Addresses[0].Host
	}
	return ""
}

// self is the server that this machine is: the one that --id names, or whose host the file
// is for.
func (a *accessList) self(c *cli.Context) (listedServer, error) {
	if c.IsSet("id") && !c.IsSet("member") && len(a.servers) > 1 {
		if i := slices.IndexFunc(a.servers, func(one zoocfg.Server) bool { return one.ID == c.Int("id") }); i >= 0 {
			return listedServer{a.servers[i]}, nil
		}
		return listedServer{}, cmdline.Usagef(c, "--id is %d, but in %s the servers are %s", c.Int("id"), a.path, numbersOf(a.servers))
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
		return listedServer{}, cmdline.Usagef(c, "%s lists %d servers on %s: say which one this is with --id N: %s", a.path, len(found), a.Name, numbersOf(found))
	}
	return listedServer{}, &cmdline.Failure{
		Err:  fmt.Errorf("%s is for %s, which is not among its servers, %s", a.path, a.Name, a.Servers),
		Code: cmdline.ExitUsage,
		Hint: "take the file that was made for this machine, or correct the line \"servers:\" in the files of all servers alike",
	}
}

// ofThisMachine returns the servers whose host is the name of the file or, if there are
// none, a further name or address in its certificate.
func (a *accessList) ofThisMachine() ([]zoocfg.Server, error) {
	if found := serversOn(a.servers, a.Name); len(found) > 0 {
		return found, nil
	}
	pair, err := certs.ReadKeyPair(a.path, a.path)
	if err != nil {
		return nil, badFile(err)
	}
	hosts := slices.Clone(pair.Leaf.DNSNames)
	for _, ip := range pair.Leaf.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return serversOn(a.servers, hosts...), nil
}

// serversOn returns the servers with one of the hosts.
func serversOn(servers []zoocfg.Server, hosts ...string) (found []zoocfg.Server) {
	for _, one := range servers {
		if slices.ContainsFunc(hosts, func(host string) bool { return sameHost(host, one.Addresses[0].Host) }) {
			found = append(found, one)
		}
	}
	return found
}

// numbersOf is "1=zk1:2181, 2=zk2:2181".
func numbersOf(servers []zoocfg.Server) string {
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
