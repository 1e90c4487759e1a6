package access

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// maxMembers is the highest server ID. IDs start at 1.
const maxMembers = 255

// A Member is a server and its ID, which is stored in the Number field. A server keeps its ID when
// the server list changes, because its data directory is tied to the ID. The IDs of removed servers
// are reused only when no new ID is left.
type Member struct {
	Number  int
	Address string // client address, "host:port" or just a host
}

// Number assigns IDs to servers. A server that is listed in the known parameter keeps its ID, even
// if its port has changed. Other servers get the next IDs, in list order. The result is
// deterministic, so machines that have the same lists assign the same IDs.
func Number(known []Member, servers []string) ([]Member, error) {
	numbered := make([]Member, len(servers))
	rest := slices.Clone(known)
	take := func(same func(a, b string) bool) {
		for i, address := range servers {
			k := slices.IndexFunc(rest, func(m Member) bool { return same(m.Address, address) })
			if numbered[i].Number == 0 && k >= 0 {
				numbered[i] = Member{rest[k].Number, address}
				rest = slices.Delete(rest, k, k+1)
			}
		}
	}
	take(func(a, b string) bool { return a == b })
	take(func(a, b string) bool { return hostOf(a) == hostOf(b) })
	next := 1
	for _, m := range known {
		next = max(next, m.Number+1)
	}
	for i, address := range servers {
		if numbered[i].Number != 0 {
			continue
		}
		if next > maxMembers {
			next = 1 // reuse the IDs of removed servers
		}
		for slices.ContainsFunc(numbered, func(m Member) bool { return m.Number == next }) {
			next++
		}
		if next > maxMembers {
			return nil, fmt.Errorf("access: there are %d servers, but at most %d are allowed", len(servers), maxMembers)
		}
		numbered[i] = Member{next, address}
		next++
	}
	return numbered, nil
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

// assignMemberIDs adds the servers in a.Servers to a.members, keeping the entries of removed
// servers.
func (a *Authority) assignMemberIDs() error {
	list, _, _ := strings.Cut(a.Servers, "/")
	if list == "" {
		return nil
	}
	now, err := Number(a.members, strings.Split(list, ","))
	if err != nil {
		return err
	}
	for _, m := range a.members {
		if !slices.ContainsFunc(now, func(n Member) bool { return n.Number == m.Number }) {
			now = append(now, m)
		}
	}
	slices.SortFunc(now, func(a, b Member) int { return a.Number - b.Number })
	a.members = now
	return nil
}

// formatMembers formats the value of the "members" line, such as "1=zk1:2181,2=zk2:2181".
func formatMembers(members []Member) string {
	var parts []string
	for _, m := range members {
		parts = append(parts, fmt.Sprintf("%d=%s", m.Number, m.Address))
	}
	return strings.Join(parts, ",")
}

func parseMembers(text string) (members []Member, err error) {
	if text == "" {
		return nil, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		number, address, _ := strings.Cut(strings.TrimSpace(part), "=")
		n, err := strconv.Atoi(number)
		if err != nil || n < 1 || n > maxMembers || address == "" || slices.ContainsFunc(members, func(m Member) bool { return m.Number == n }) {
			return nil, fmt.Errorf("has an invalid line %q: want a unique number for each server, as in 1=zk1:2181,2=zk2:2181", "members: "+text)
		}
		members = append(members, Member{n, address})
	}
	return members, nil
}
