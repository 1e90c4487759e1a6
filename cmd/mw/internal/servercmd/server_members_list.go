package servercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

// A membership is the parsed content of /zookeeper/config.
type membership struct {
	Version string         `json:"version"`
	Members []listedMember `json:"members"`

	version int64
}

type listedMember struct {
	Number  int    `json:"number"`
	Address string `json:"address"`
	Role    string `json:"role"`
	Client  string `json:"client,omitempty"`
	State   string `json:"state,omitempty"` // leader, follower or observer; "" if the member did not respond

	spec string // the text after "server.N="
}

// parseMembership parses the content of /zookeeper/config.
func parseMembership(text string) (m membership, err error) {
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if key == "version" {
			m.Version = value
			if m.version, err = strconv.ParseInt(value, 16, 64); err != nil {
				return m, fmt.Errorf("/zookeeper/config: version is %q, must be a hexadecimal number", value)
			}
		}
		number, ok := strings.CutPrefix(key, "server.")
		if !ok {
			continue
		}
		s, err := zoocfg.ParseMember(number + "=" + value)
		if err != nil {
			return m, fmt.Errorf("/zookeeper/config: %q %w", line, err)
		}
		one := listedMember{Number: s.ID, Address: joinPort(s.Addresses[0].Host, s.Addresses[0].Port), Role: "participant", spec: value}
		if s.Observer {
			one.Role = "observer"
		}
		if s.ClientPort != 0 {
			one.Client = joinPort(s.ClientAddress, s.ClientPort)
		}
		m.Members = append(m.Members, one)
	}
	slices.SortFunc(m.Members, func(a, b listedMember) int { return a.Number - b.Number })
	return m, nil
}

// named returns the members whose IDs are the command's arguments.
func (m membership) named(c *cli.Context) (found []listedMember, err error) {
	for _, text := range c.Args().Slice() {
		i := slices.IndexFunc(m.Members, func(one listedMember) bool { return strconv.Itoa(one.Number) == text })
		if i < 0 {
			return nil, cmdline.Usagef(c, "unknown member %q; the members are %s", text, strings.Join(m.numbers(), ", "))
		}
		found = append(found, m.Members[i])
	}
	return found, nil
}

func (m membership) numbers() []string {
	var all []string
	for _, one := range m.Members {
		all = append(all, strconv.Itoa(one.Number))
	}
	return all
}

// addressConflict returns an existing member that already uses one of the given server's addresses.
func (m membership) addressConflict(other zoocfg.Server) (number int, addr string, found bool) {
	a := other.Addresses[0]
	wanted := []string{joinPort(a.Host, a.Port), joinPort(a.Host, a.ElectionPort)}
	if other.ClientPort != 0 {
		wanted = append(wanted, joinPort(other.ClientAddress, other.ClientPort))
	}
	for _, one := range m.Members {
		if one.Number == other.ID {
			continue // a member may keep or change its own addresses
		}
		for _, addr := range wanted {
			if addr == one.Address || addr == one.Client && !isWildcard(addr) {
				return one.Number, addr, true
			}
		}
	}
	return 0, "", false
}

func (m membership) print(c *cli.Context) error {
	w := c.App.Writer
	switch cmdline.Global(c, "output") {
	case "json":
		return cmdline.WriteJSON(w, m)
	case "jsonl", "id":
		id := func(one listedMember) string { return strconv.Itoa(one.Number) }
		return cmdline.Listing[listedMember]{Rows: m.Members, ID: id}.Print(c)
	}
	if len(m.Members) == 0 {
		console.Notef("the server is standalone, so it has no members")
		return nil
	}
	tw := console.NewTable(w)
	fmt.Fprintln(tw, "MEMBER\tADDRESS\tROLE\tCLIENTS\tSTATE")
	for _, one := range m.Members {
		fmt.Fprintf(tw, "%d\t%s\t%s\t%s\t%s\n", one.Number, one.Address, one.Role, cmp.Or(one.Client, "-"), cmp.Or(one.State, "-"))
	}
	fmt.Fprintln(tw, "version", m.Version)
	return tw.Flush()
}

// statesTimeout bounds the queries for member states. It is short, because the list is useful
// without them.
const statesTimeout = 2 * time.Second

// A stateReply is one server's response to a state query.
type stateReply struct {
	server string // the address that was queried
	number int    // the member ID, or -1 if unknown
	state  string // "" if the server did not respond
	voters *int64 // the number of voters; nil if mntr is disabled
	err    error  // the error if the server did not respond
}

// queryStates concurrently queries the state of each member at its client address. If the member
// list lacks a member's client address, the servers in the connect string are queried as well.
// queryStates returns notes to print below the table.
func (m *membership) queryStates(ctx context.Context, cfg client.Config) (notes []string) {
	ctx, cancel := context.WithTimeout(ctx, statesTimeout)
	defer cancel()
	var answers []stateReply
	listed, hidden := []string(nil), false
	for _, one := range m.Members {
		if addr := one.clientAddress(); addr != "" {
			listed = append(listed, addr)
			answers = append(answers, stateReply{server: addr, number: one.Number})
		} else {
			hidden = true
		}
	}
	for _, addr := range cfg.Servers {
		if hidden && !slices.Contains(listed, addr) {
			answers = append(answers, stateReply{server: addr, number: -1})
		}
	}
	var wg sync.WaitGroup
	for i := range answers {
		wg.Go(func() { answers[i].query(ctx, cfg) })
	}
	wg.Wait()
	return append(m.applyReplies(answers), m.compareVoters(answers)...)
}

// applyReplies stores the members' states and returns a note for each server that did not respond.
func (m *membership) applyReplies(answers []stateReply) (silent []string) {
	// unidentified becomes true if a server with an unknown member ID did not respond. That server
	// could be any of the members.
	unidentified := false
	for _, a := range answers {
		if i := slices.IndexFunc(m.Members, func(one listedMember) bool { return one.Number == a.number }); i >= 0 && a.state != "" {
			m.Members[i].State = a.state
		}
		switch {
		case a.state != "":
		case a.number >= 0:
			silent = append(silent, fmt.Sprintf("member %d did not respond at %s: %s", a.number, a.server, a.reason()))
		default:
			unidentified = true
			silent = append(silent, fmt.Sprintf("%s did not respond: %s", a.server, a.reason()))
		}
	}
	for _, one := range m.Members {
		if one.State == "" && one.clientAddress() == "" && !unidentified {
			silent = append(silent, fmt.Sprintf("member %d was not queried, because the list has no client address for it; add it to --servers", one.Number))
		}
	}
	return silent
}

// compareVoters returns a note if the servers report a different number of voters than the member
// list has. An operator who relies on the list when stopping servers could then break the quorum.
// There is no note if at least one server agrees with the list, because the other servers may just
// be lagging.
func (m *membership) compareVoters(answers []stateReply) (notes []string) {
	listed := int64(0)
	for _, one := range m.Members {
		if one.Role != "observer" {
			listed++
		}
	}
	for _, a := range answers {
		switch {
		case a.voters == nil:
		case *a.voters == listed:
			return nil
		default:
			notes = []string{fmt.Sprintf("the membership change is still in progress: there are %d voters, and a majority of them must keep running", *a.voters)}
		}
	}
	return notes
}

// reason returns the text of the query's error, without the server's address.
func (a *stateReply) reason() string {
	if op, ok := errors.AsType[*net.OpError](a.err); ok {
		return op.Err.Error()
	}
	return cmdline.ErrorText(a.err)
}

// query fetches a server's state and, if necessary, its member ID. The member ID is read from a
// session ID, whose first byte identifies the server that created the session, as in Apache
// ZooKeeper (SessionTrackerImpl.initializeNextSessionId).
func (a *stateReply) query(ctx context.Context, cfg client.Config) {
	if a.err = a.queryState(ctx, cfg.Dial); a.err != nil || a.number >= 0 {
		return
	}
	cfg.Servers = []string{a.server}
	cl, err := client.Dial(ctx, cfg)
	if err != nil {
		a.state, a.err = "", err
		return
	}
	a.number = int(uint64(cl.Session().ID) >> 56)
	cl.Close()
}

// queryState fetches a server's mode and voter count with srvr and mntr.
func (a *stateReply) queryState(ctx context.Context, dial connect.Dialer) error {
	text, err := SendFourLetterWord(ctx, dial, a.server, "srvr")
	if err != nil {
		return err
	}
	st := &serverStatus{}
	if err := st.parseServer(text); err != nil {
		return err
	}
	if text, err = SendFourLetterWord(ctx, dial, a.server, "mntr"); err == nil {
		st.parseMonitor(text)
	}
	a.state, a.voters = st.Mode, st.Voters
	return nil
}

// clientAddress returns the address at which clients reach a member, or "" if it is unknown. A
// wildcard host is replaced by the host of the member's peer address.
func (m listedMember) clientAddress() string {
	host, port, err := net.SplitHostPort(m.Client)
	if err != nil {
		return ""
	}
	if isWildcard(m.Client) {
		host, _, _ = net.SplitHostPort(m.Address)
	}
	return net.JoinHostPort(host, port)
}

// isWildcard reports whether an address means all interfaces.
func isWildcard(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}
