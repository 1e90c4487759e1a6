package servercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

// A membership is what /zookeeper/config says.
type membership struct {
	Version string         `json:"version"`
	Members []listedMember `json:"members"`

	version int64
	asked   bool // what state they are in
}

type listedMember struct {
	Number  int    `json:"number"`
	Address string `json:"address"`
	Role    string `json:"role"`
	Client  string `json:"client,omitempty"`
	State   string `json:"state,omitempty"` // leader, follower or observer, if it says so

	spec string // what stands behind "server.N="
}

// parseMembership reads the lines of /zookeeper/config.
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

// named are the members that the arguments name by their numbers.
func (m membership) named(c *cli.Context) (found []listedMember, err error) {
	for _, text := range c.Args().Slice() {
		i := slices.IndexFunc(m.Members, func(one listedMember) bool { return strconv.Itoa(one.Number) == text })
		if i < 0 {
			return nil, cmdline.Usagef(c, "there is no member %q: there are %s", text, strings.Join(m.numbers(), ", "))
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

// owns finds the member that has an address already which another is to get.
func (m membership) owns(other zoocfg.Server) (number int, addr string, found bool) {
	a := other.Addresses[0]
	wanted := []string{joinPort(a.Host, a.Port), joinPort(a.Host, a.ElectionPort)}
	if other.ClientPort != 0 {
		wanted = append(wanted, joinPort(other.ClientAddress, other.ClientPort))
	}
	for _, one := range m.Members {
		if one.Number == other.ID {
			continue // which may move
		}
		for _, addr := range wanted {
			if addr == one.Address || addr == one.Client && !onAll(addr) {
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
	case "jsonl":
		enc := json.NewEncoder(w)
		for _, one := range m.Members {
			if err := enc.Encode(one); err != nil {
				return err
			}
		}
		return nil
	case "id":
		for _, one := range m.Members {
			fmt.Fprintln(w, one.Number)
		}
		return nil
	}
	if len(m.Members) == 0 {
		console.Notef("the server stands alone: it has no members")
		return nil
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	head := "MEMBER\tADDRESS\tROLE\tCLIENTS"
	if m.asked {
		head += "\tSTATE"
	}
	fmt.Fprintln(tw, head)
	for _, one := range m.Members {
		fmt.Fprintf(tw, "%d\t%s\t%s\t%s", one.Number, one.Address, one.Role, cmp.Or(one.Client, "-"))
		if m.asked {
			fmt.Fprintf(tw, "\t%s", cmp.Or(one.State, "-"))
		}
		fmt.Fprintln(tw)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "version %s\n", m.Version)
	return err
}

// statesTime is how long the members may take to say what they are: the list is
// known without.
const statesTime = 2 * time.Second

// An answer is what a server says that it is.
type answer struct {
	server string // where it was asked
	number int    // of the member, -1 if it is not known
	state  string // "" if it said nothing
	voters *int64 // how many servers have a vote, if it answers mntr
	why    error  // why it said nothing
}

// askStates asks each member what it is, where the list says that it serves clients.
// Where it does not, those servers are asked that the client is configured with. All
// are asked at the same time. It returns what the table has no place for.
func (m *membership) askStates(ctx context.Context, cfg client.Config) (notes []string) {
	m.asked = true
	ctx, cancel := context.WithTimeout(ctx, statesTime)
	defer cancel()
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	var answers []answer
	listed, hidden := []string(nil), false
	for _, one := range m.Members {
		if addr := one.clientAddress(); addr != "" {
			listed = append(listed, addr)
			answers = append(answers, answer{server: addr, number: one.Number})
		} else {
			hidden = true
		}
	}
	for _, addr := range cfg.Servers {
		if hidden && !slices.Contains(listed, addr) {
			answers = append(answers, answer{server: addr, number: -1})
		}
	}
	var wg sync.WaitGroup
	for i := range answers {
		wg.Go(func() { answers[i].ask(ctx, cfg) })
	}
	wg.Wait()
	return append(m.take(answers), m.compareVoters(answers)...)
}

// take notes what the members said, and returns what is to be said of the others.
func (m *membership) take(answers []answer) (silent []string) {
	stranger := false // one that is silent, and may be any member
	for _, a := range answers {
		if i := slices.IndexFunc(m.Members, func(one listedMember) bool { return one.Number == a.number }); i >= 0 && a.state != "" {
			m.Members[i].State = a.state
		}
		switch {
		case a.state != "":
		case a.number >= 0:
			silent = append(silent, fmt.Sprintf("member %d says nothing of itself at %s: %s", a.number, a.server, a.reason()))
		default:
			stranger = true
			silent = append(silent, fmt.Sprintf("%s says nothing of itself: %s", a.server, a.reason()))
		}
	}
	for _, one := range m.Members {
		if one.State == "" && one.clientAddress() == "" && !stranger {
			silent = append(silent, fmt.Sprintf("member %d is not asked, as the list does not say where it serves clients: name it in --servers", one.Number))
		}
	}
	return silent
}

// compareVoters returns a note while the votes are not those of the list: who stops servers by
// the list may leave the others without a quorum. A member for which they are is enough, as the
// others may only be slower to learn of it.
func (m *membership) compareVoters(answers []answer) (notes []string) {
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
			notes = []string{fmt.Sprintf("the change to these members is not over: %d servers have a vote, and more than half of them must run", *a.voters)}
		}
	}
	return notes
}

// reason is why a server says nothing, without its address.
func (a *answer) reason() string {
	if op, ok := errors.AsType[*net.OpError](a.why); ok {
		return op.Err.Error()
	}
	return cmdline.ErrorText(a.why)
}

// ask asks a server for its state and, if that is not known, who it is. The first
// byte of a session's id is the number of the server that has opened it, as at
// Apache ZooKeeper (SessionTrackerImpl.initializeNextSessionId).
func (a *answer) ask(ctx context.Context, cfg client.Config) {
	if a.why = a.askState(ctx, cfg.Dial); a.why != nil || a.number >= 0 {
		return
	}
	cfg.Servers = []string{a.server}
	cl, err := client.Dial(ctx, cfg)
	if err != nil {
		a.state, a.why = "", err
		return
	}
	a.number = int(uint64(cl.Session().ID) >> 56)
	cl.Close()
}

// askState asks a server what it is.
func (a *answer) askState(ctx context.Context, dial connect.Dialer) error {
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

// clientAddress is where clients reach a member, or "" if it is not known. One that
// serves on all addresses is where the other members reach it.
func (m listedMember) clientAddress() string {
	host, port, err := net.SplitHostPort(m.Client)
	if err != nil {
		return ""
	}
	if onAll(m.Client) {
		host, _, _ = net.SplitHostPort(m.Address)
	}
	return net.JoinHostPort(host, port)
}

// onAll reports whether an address stands for all of a machine's.
func onAll(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}
