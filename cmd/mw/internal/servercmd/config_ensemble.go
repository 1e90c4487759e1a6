package servercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

// memberFlags applies the --member and --peer-* flags, which override the configuration files.
func (s *settings) memberFlags(c *cli.Context) error {
	for flag, key := range map[string]string{"peer-cert": "ssl.quorum.keyStore.location", "peer-ca": "ssl.quorum.trustStore.location"} {
		if c.IsSet(flag) {
			s.Set("--"+flag, key, c.String(flag))
			s.PeerTLS.On = true
		}
	}
	switch cert, key, ca := c.IsSet("peer-cert"), c.IsSet("peer-key"), c.IsSet("peer-ca"); {
	case key && !cert, (cert || ca) && (s.PeerTLS.KeyStore == "" || s.PeerTLS.TrustStore == ""):
		return cmdline.Usagef(c, "--peer-cert and --peer-ca must be used together, and --peer-key requires both")
	}
	if !c.IsSet("member") {
		return nil
	}
	s.Servers = nil
	for text := range strings.SplitSeq(strings.Join(c.StringSlice("member"), ","), ",") {
		m, err := zoocfg.ParseMember(text)
		if err != nil {
			return cmdline.Usagef(c, "--member: %q %v", text, err)
		}
		i, found := slices.BinarySearchFunc(s.Servers, m, func(a, b zoocfg.Server) int { return cmp.Compare(a.ID, b.ID) })
		if found {
			return cmdline.Usagef(c, "--member: ID %d is used twice; each member needs its own ID", m.ID)
		}
		s.Servers = slices.Insert(s.Servers, i, m)
	}
	return nil
}

// isEnsemble reports whether this server is a member of an ensemble.
func (s *settings) isEnsemble(c *cli.Context) bool {
	return len(s.Servers) > 1 || len(s.Servers) == 1 && !s.Standalone || c.IsSet("member")
}

// findSelf determines this server's member ID and applies the settings from its server.N line.
func (s *settings) findSelf(c *cli.Context) error {
	if !s.isEnsemble(c) {
		for _, flag := range []string{"id", "join", "peer-listen", "peer-cert"} {
			if c.IsSet(flag) {
				return cmdline.Usagef(c, "--%s requires --member, or server.N lines in --config", flag)
			}
		}
		if !s.ownData(c) && s.DataDir != "" {
			_, err := s.readID(false) // a standalone server needs no myid file, but an invalid one is an error
			return err
		}
		return nil
	}
	var err error
	switch {
	case c.IsSet("id"):
		s.id = c.Int("id")
	case s.id != 0: // set from the access file
	case s.DataDir != "":
		s.id, err = s.readID(true)
	default:
		return cmdline.Usagef(c, "--member requires --id N to identify this server")
	}
	if err != nil {
		return err
	}
	return s.applyMemberLine(c)
}

func (s *settings) applyMemberLine(c *cli.Context) error {
	if err := s.TakePart(s.from(), s.id); err != nil {
		if c.IsSet("id") && c.IsSet("member") {
			return cmdline.Usagef(c, "--id %d is not one of the members; add --member %d=HOST:PORT on every member", s.id, s.id)
		}
		return configError(err)
	}
	return nil
}

// readID reads this server's member ID from the myid file.
func (s *settings) readID(needed bool) (int, error) {
	name := filepath.Join(s.DataDir, "myid")
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		if !needed {
			return 0, nil
		}
		return 0, configError(fmt.Errorf("%s lists %d servers, but %s is missing; write this server's ID to that file, or pass --id", s.from(), len(s.Servers), name))
	}
	if err != nil {
		return 0, configError(err)
	}
	id, err := zoocfg.ParseID(name, text)
	return id, configError(err)
}

// ensemble returns the ensemble configuration. It is empty for a standalone server.
func (s *settings) ensemble(c *cli.Context) (e zkserver.Ensemble, err error) {
	if !s.isEnsemble(c) {
		return e, nil
	}
	e.Number, e.Join, e.InitLimit, e.SyncLimit = s.id, c.Bool("join"), s.InitLimit, s.SyncLimit
	if e.Join && len(s.Servers) < 2 {
		return e, cmdline.Usagef(c, "--join also needs a running server: add --member N=HOST:PORT for one of them")
	}
	if e.TLS, err = s.peerTLS(c); err != nil {
		return e, err
	}
	for _, m := range s.Servers {
		a := m.Addresses[0]
		if len(m.Addresses) > 1 {
			s.Ignored = append(s.Ignored, fmt.Sprintf("the further addresses of server.%d", m.ID))
		}
		member := zkserver.Member{Number: m.ID, Address: joinPort(a.Host, a.Port), ElectionPort: a.ElectionPort, Observer: m.Observer}
		if m.ClientPort != 0 {
			member.Client = joinPort(cmp.Or(m.ClientAddress, "0.0.0.0"), m.ClientPort)
		}
		e.Members = append(e.Members, member)
		if m.ID == s.id {
			e.Listen = s.peerListen(c, m)
		}
		if err := s.checkPeerSecurity(c, fmt.Sprintf("member %d", m.ID), a.Host); err != nil {
			return e, err
		}
	}
	host, _, err := net.SplitHostPort(e.Listen)
	if err != nil {
		return e, cmdline.Usagef(c, "--peer-listen: %q is not an address such as 0.0.0.0:2888", e.Listen)
	}
	if !e.Join { // with --join, the member list is incomplete
		s.warnAboutMembers()
	}
	if !cmdline.IsLoopback(host) && !s.peersAuthenticated() && s.allowExposure("members at "+e.Listen, true) {
		return e, nil
	}
	return e, s.checkPeerSecurity(c, "this member's listen address", host)
}

// peerListen returns the address on which this member listens for its peers.
func (s *settings) peerListen(c *cli.Context, self zoocfg.Server) string {
	own := self.Addresses[0]
	switch {
	case c.IsSet("peer-listen"):
		return c.String("peer-listen")
	case s.ListenOnAll || s.unreachable(c.Context, self):
		return joinPort("", own.Port)
	}
	return joinPort(own.Host, own.Port)
}

// unreachable reports whether remote peers would be unable to reach this member, because the
// member's own address resolves only to loopback. That happens when /etc/hosts maps the machine's
// name to a loopback address.
func (s *settings) unreachable(ctx context.Context, self zoocfg.Server) bool {
	elsewhere := func(m zoocfg.Server) bool { return m.ID != self.ID && !cmdline.IsLoopback(m.Addresses[0].Host) }
	if !slices.ContainsFunc(s.Servers, elsewhere) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupHost(ctx, self.Addresses[0].Host)
	return err == nil && !slices.ContainsFunc(addrs, func(a string) bool { return !cmdline.IsLoopback(a) })
}

// warnAboutMembers adds warnings about likely mistakes in the member list.
func (s *settings) warnAboutMembers() {
	voters, observer := 0, false
	for _, m := range s.Servers {
		if !m.Observer {
			voters++
		}
		observer = observer || m.ID == s.id && m.Observer
	}
	if voters%2 == 0 && voters > 0 {
		s.warnf(fmt.Sprintf("%d voters", voters), "tolerate %d failures, the same as %d would; use an odd number", (voters-1)/2, voters-1)
	}
	if s.PeerType == "observer" && !observer {
		s.warnf("peerType", "is observer, but server.%d is not; the server line takes precedence, so add :observer to it", s.id)
	}
}

// peerTLS returns the TLS settings for connections between members.
func (s *settings) peerTLS(c *cli.Context) (t zkserver.PeerTLS, err error) {
	p := &s.PeerTLS
	if !p.On && !p.Unify {
		return t, nil
	}
	t = zkserver.PeerTLS{
		Cert: p.KeyStore, Key: cmp.Or(c.String("peer-key"), p.KeyStore), CA: p.TrustStore,
		AnyName: p.AnyName, TakePlain: p.Unify, DialPlain: !p.On,
	}
	return t, configError(cmp.Or(zoocfg.Store(t.Cert), zoocfg.Store(t.CA)))
}

// peersAuthenticated reports whether all peers must present certificates.
func (s *settings) peersAuthenticated() bool { return s.PeerTLS.On && !s.PeerTLS.Unify }

// checkPeerSecurity rejects a non-loopback peer address, unless peers use TLS, --insecure is set,
// or the configuration comes from a zoo.cfg.
func (s *settings) checkPeerSecurity(c *cli.Context, who, host string) error {
	if cmdline.IsLoopback(host) || c.Bool("insecure") || s.name != "" || s.peersAuthenticated() {
		return nil
	}
	return &cmdline.Failure{
		Err:  fmt.Errorf("%s: %s is reachable from other machines, and members would communicate without TLS: anyone who reaches that port can modify all data", who, cmp.Or(host, "all addresses")),
		Code: cmdline.ExitUsage,
		Hint: cmdline.ClusterHint + "give each member a certificate with --peer-cert and --peer-ca (or sslQuorum=true, ssl.quorum.keyStore.location and ssl.quorum.trustStore.location), or add --insecure on a trusted network",
	}
}
