// Package serverlist parses and formats an ensemble's member list as Apache ZooKeeper stores it in
// /zookeeper/config, and applies reconfig requests to it.
//
//	server.1=zk1:2888:3888:participant;0.0.0.0:2181
//	server.2=zk2:2888:3888:observer;0.0.0.0:2181
//	version=100000003
//
// Each member uses this package independently to validate and apply a reconfig from the log. Its
// functions must therefore return the same result for the same input in every version. Package
// zoocfg parses similar lines in configuration files, where that constraint does not apply.
package serverlist

import (
	"errors"
	"fmt"
	"iter"
	"net"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/zkserver/ensemble"
)

// A Member is one of the servers of an ensemble.
type Member struct {
	Number  int    // from 0 to 255, as in "server.N" and "myid"
	Address string // host:port for connections from other members

	// Observer is true if the member replicates the state and serves clients, but does not vote.
	Observer bool

	// The remaining fields appear in the list but have no other effect. ElectionPort is the second
	// port of a server.N line, which mw does not use. Client is the host:port for clients.
	ElectionPort int
	Client       string
}

// Spec formats the member as the value of a "server.N=" line, in Apache ZooKeeper's format.
func (m Member) Spec() string {
	s := m.Address
	if m.ElectionPort != 0 {
		s += ":" + strconv.Itoa(m.ElectionPort)
	}
	if m.Observer {
		s += ":observer"
	} else {
		s += ":participant"
	}
	if m.Client != "" {
		s += ";" + m.Client
	}
	return s
}

// Entry converts m to the type that package ensemble stores.
func Entry(m Member) ensemble.Member {
	return ensemble.Member{Number: m.Number, Address: m.Address, Observer: m.Observer, Spec: m.Spec()}
}

// Text formats a member list as Apache ZooKeeper does (QuorumMaj.toString), without the version
// line.
func Text(members []ensemble.Member) string {
	var b strings.Builder
	for _, m := range members {
		spec := m.Spec
		if spec == "" {
			spec = Member{Address: m.Address, Observer: m.Observer}.Spec()
		}
		fmt.Fprintf(&b, "server.%d=%s\n", m.Number, spec)
	}
	return b.String()
}

// Version returns the version at the end of a member list, or -1 if it is missing or invalid.
func Version(list []byte) int64 {
	_, hex, _ := strings.Cut(string(list), "version=")
	v, err := strconv.ParseInt(hex, 16, 64)
	if err != nil {
		return -1
	}
	return v
}

// ErrInvalid means that a member list cannot be parsed, or does not describe a valid ensemble.
var ErrInvalid = errors.New("invalid member list")

// lines yields the member lines of a list. It skips blank lines and the version line.
func lines(text []byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		for line := range strings.FieldsFuncSeq(string(text), func(c rune) bool { return c == ',' || c == '\n' || c == '\r' }) {
			if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "version=") {
				continue
			}
			if !yield(line) {
				return
			}
		}
	}
}

// parse reads "server.N=host:port[:port][:role][;[host:]port]".
func parse(text string) (entry ensemble.Member, hasClient bool, err error) {
	name, value, ok := strings.Cut(text, "=")
	number, err := strconv.Atoi(strings.TrimSpace(name[strings.LastIndexByte(name, '.')+1:]))
	if err != nil || !ok || number < 0 || number > 255 || !strings.HasPrefix(strings.TrimSpace(name), "server.") {
		return entry, false, ErrInvalid
	}
	server, client, hasClient := strings.Cut(strings.TrimSpace(value), ";")
	m := Member{Number: number}
	role := server[strings.LastIndexByte(server, ':')+1:]
	switch strings.ToLower(role) {
	case "observer":
		m.Observer = true
		server = strings.TrimSuffix(server, ":"+role)
	case "participant":
		server = strings.TrimSuffix(server, ":"+role)
	}
	// A server line normally ends in an election port. The port is missing only for members that
	// were configured with the --member flag.
	if m.Address = server; !isAddress(server) {
		i := max(0, strings.LastIndexByte(server, ':'))
		m.Address = server[:i]
		if m.ElectionPort, ok = parsePort(strings.TrimPrefix(server[i:], ":")); !ok || !isAddress(m.Address) {
			return entry, false, ErrInvalid
		}
	}
	if hasClient {
		if m.Client = strings.TrimSpace(client); !strings.Contains(m.Client, ":") {
			m.Client = "0.0.0.0:" + m.Client
		}
		if !isAddress(m.Client) {
			return entry, false, ErrInvalid
		}
	}
	return Entry(m), hasClient, nil
}

func parsePort(s string) (int, bool) {
	n, err := strconv.ParseUint(s, 10, 16)
	return int(n), err == nil && n > 0
}

func isAddress(s string) bool {
	host, port, err := net.SplitHostPort(s)
	_, ok := parsePort(port)
	return err == nil && ok && host != ""
}

// endpoints returns the listen addresses in a member's entry. No two members may share an address.
// Client ports on a wildcard address are omitted.
func endpoints(m ensemble.Member) []string {
	server, client, _ := strings.Cut(m.Spec, ";")
	all := []string{m.Address}
	if host, _, err := net.SplitHostPort(m.Address); err == nil {
		rest := strings.Split(strings.TrimPrefix(server, m.Address+":"), ":")
		if port, ok := parsePort(rest[0]); ok {
			all = append(all, net.JoinHostPort(host, strconv.Itoa(port)))
		}
	}
	if host, _, err := net.SplitHostPort(client); err == nil && host != "0.0.0.0" && host != "::" {
		all = append(all, client)
	}
	return all
}
