package enroll

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
)

// These are the ports of a managed cluster.
const (
	ClientPort  = "2181"
	PeerPort    = "2888"
	APIPort     = "7181"
	JoinPort    = "7182"
	DirectPorts = "7200-7299"
)

// maxMemberID is the highest ID that an ensemble accepts.
const maxMemberID = 255

// keptRemovedServers bounds [Cluster].Removed.
const keptRemovedServers = 32

// A Cluster holds the settings that all hosts share, and from which their access files are derived.
type Cluster struct {
	Authority string        `json:"authority,omitempty"` // includes the CA's private key
	Lifetime  time.Duration `json:"lifetime"`            // of each certificate
	Members   []Member      `json:"members"`
	LastID    int           `json:"last_id"`
	Reserve   Reserve       `json:"reserve,omitzero"`

	// Removed names the most recently removed servers that have not joined again.
	Removed []string `json:"removed,omitempty"`
}

// A Member is a host with the role [Server].
type Member struct {
	ID       int    `json:"id"`
	Name     string `json:"name"`
	Address  string `json:"address"`
	Replaces []int  `json:"replaces,omitempty"` // the IDs that the host had at earlier addresses
}

// Spec returns the member in the syntax of "mw server --member". The election port is never opened.
func (m Member) Spec() string {
	return fmt.Sprintf("%d=%s:3888;%s", m.ID, net.JoinHostPort(m.Address, PeerPort), ClientPort)
}

// NewCluster creates a certificate authority for a cluster with one server.
func NewCluster(name, address string, lifetime time.Duration) (Cluster, error) {
	c := Cluster{Lifetime: lifetime}
	a, err := access.New("", access.X509)
	if err != nil {
		return c, err
	}
	text, err := a.Encode()
	if err != nil {
		return c, err
	}
	c.Authority = string(text)
	err = c.addMember(name, address)
	return c, err
}

// Member returns the server with the given name.
func (c Cluster) Member(name string) (Member, bool) {
	for _, m := range c.Members {
		if m.Name == name {
			return m, true
		}
	}
	return Member{}, false
}

// Addresses returns the address of the given port on every server.
func (c Cluster) Addresses(port string) (addresses []string) {
	for _, m := range c.Members {
		addresses = append(addresses, net.JoinHostPort(m.Address, port))
	}
	return addresses
}

// OpenAuthority returns the cluster's authority, with the current list of servers.
func (c Cluster) OpenAuthority() (*access.Authority, error) {
	a, err := access.ParseAuthority([]byte(c.Authority))
	if err == nil {
		a.Servers = strings.Join(c.Addresses(ClientPort), ",")
	}
	return a, err
}

// Issue returns a new access file. Its certificate is also valid for the given aliases.
func (c Cluster) Issue(role task.Role, name string, aliases []string) ([]byte, error) {
	a, err := c.OpenAuthority()
	if err != nil {
		return nil, err
	}
	return a.Issue(access.Request{Role: role, Name: name, Hosts: aliases, Until: time.Now().Add(c.Lifetime), Managed: true})
}

// CAHash returns the hash that new join tokens contain.
func (c Cluster) CAHash() (string, error) {
	a, err := c.OpenAuthority()
	if err != nil {
		return "", err
	}
	f, err := a.Own()
	if err != nil {
		return "", err
	}
	return CAHashes(f)[0], nil
}

// revision returns a text that changes whenever hosts need a new grant.
func (c Cluster) revision() string {
	c.Removed = nil // It changes together with Members. NB: servers of all releases must compute the same revision.
	return hashOf(encode(c))
}

// addMember lists a server. A server keeps its ID unless its address changes.
func (c *Cluster) addMember(name, address string) error {
	if i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Address == address }); i >= 0 {
		if other := c.Members[i].Name; other != name {
			return refusef(`%s is the address of the server %s; rejoin with --name %[2]s, or run "mw cluster remove %[2]s"`, address, other)
		}
		return nil
	}
	if len(c.Members) > 0 && IsLoopback(c.Members[0].Address) != IsLoopback(address) {
		return refusef("servers at %s and %s cannot reach each other; choose another --address", c.Members[0].Address, address)
	}
	m := Member{Name: name, Address: address}
	if old, ok := c.Member(name); ok {
		m.Replaces = append(slices.Clone(old.Replaces), old.ID)
	}
	for range maxMemberID {
		c.LastID = c.LastID%maxMemberID + 1
		isTaken := func(m Member) bool { return m.ID == c.LastID || slices.Contains(m.Replaces, c.LastID) }
		if !slices.ContainsFunc(c.Members, isTaken) {
			m.ID = c.LastID
			c.removeMember(name)
			c.Members, c.Removed = append(c.Members, m), withoutName(c.Removed, name)
			return nil
		}
	}
	return refusef("all %d server IDs are in use; remove a server first", maxMemberID)
}

func (c *Cluster) removeMember(name string) {
	c.Members = slices.DeleteFunc(c.Members, func(m Member) bool { return m.Name == name })
}

// noteRemoved adds a server to the names of the removed servers.
func (c *Cluster) noteRemoved(name string) {
	names := append(withoutName(c.Removed, name), name)
	c.Removed = names[max(0, len(names)-keptRemovedServers):]
}

func withoutName(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other == name })
}

// IsLoopback reports whether only this machine can reach the address.
func IsLoopback(address string) bool {
	return address == "localhost" || net.ParseIP(address).IsLoopback()
}

// A Grant is what a host receives from the cluster. The zero Grant means that nothing has changed.
type Grant struct {
	Cluster         // without the authority, for a worker
	Revision string `json:"revision,omitempty"`
	Access   string `json:"access,omitempty"` // a worker's access file

	// IsOnlyVoter records, for [Registry.Bootstrap], that the server starts with data that belongs to no ensemble.
	// /zookeeper/config cannot show that: restored data lists the earlier members until the server replaces the list.
	IsOnlyVoter bool `json:"only_voter,omitempty"`

	// WorkerToken is sent to a new server. It is the token of [Registry.CreateFirstWorkerToken] with all current
	// servers, if that token is still valid.
	WorkerToken string `json:"worker_token,omitempty"`
}

func (c Cluster) grant(h Host) (Grant, error) {
	g := Grant{Cluster: c, Revision: c.revision()}
	if h.Role == Server {
		return g, nil
	}
	text, err := c.Issue(task.RoleWorker, h.Name, nil)
	g.Authority, g.Access = "", string(text)
	return g, err
}

// encode marshals one of this package's types, which cannot fail.
func encode(v any) []byte {
	data, _ := json.Marshal(v)
	return data
}
