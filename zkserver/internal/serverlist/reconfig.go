package serverlist

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wire"
)

// ErrNotNumber means that a reconfig identifies a leaving server by something other than its
// numeric ID.
var ErrNotNumber = errors.New("the ID of a leaving server is not a number")

// Reconfigure applies a reconfig request to a member list and returns the new list. The new list
// must have at least minVoters voting members; in Apache ZooKeeper that minimum is 2, or 1 if
// standaloneEnabled is false. The error is [ErrInvalid] or [ErrNotNumber].
func Reconfigure(list []ensemble.Member, q wire.ReconfigRequest, minVoters int) ([]ensemble.Member, error) {
	var err error
	if q.NewMembers != nil {
		list, err = parseList(q.NewMembers)
	} else {
		list, err = applyIncremental(slices.Clone(list), string(q.LeavingServers), string(q.JoiningServers))
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(list, func(a, b ensemble.Member) int { return a.Number - b.Number })
	voters := 0
	taken := make(map[string]bool)
	for _, m := range list {
		if !m.Observer {
			voters++
		}
		for _, addr := range endpoints(m) {
			if taken[addr] {
				return nil, ErrInvalid
			}
			taken[addr] = true
		}
	}
	if voters < minVoters {
		return nil, ErrInvalid
	}
	return list, nil
}

// parseList parses a complete member list. It rejects duplicate server IDs; see [KeepLast].
func parseList(text []byte) ([]ensemble.Member, error) {
	var list []ensemble.Member
	for line := range lines(text) {
		m, _, err := parse(line)
		if err != nil || index(list, m.Number) >= 0 {
			return nil, ErrInvalid
		}
		list = append(list, m)
	}
	return list, nil
}

// applyIncremental removes the leaving servers from list and adds the joining servers.
func applyIncremental(list []ensemble.Member, leaving, joining string) ([]ensemble.Member, error) {
	remove := func(number int) {
		list = slices.DeleteFunc(list, func(m ensemble.Member) bool { return m.Number == number })
	}
	comma := func(c rune) bool { return c == ',' }
	for text := range strings.FieldsFuncSeq(leaving, comma) {
		number, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil {
			return nil, ErrNotNumber
		}
		remove(number)
	}
	for text := range strings.FieldsFuncSeq(joining, comma) {
		m, hasClient, err := parse(strings.TrimSpace(text))
		// Apache ZooKeeper requires a client port for every joining server. mw requires it only for
		// new members, because an initial member may have been configured with just one port.
		if err != nil || !hasClient && index(list, m.Number) < 0 {
			return nil, ErrInvalid
		}
		remove(m.Number)
		list = append(list, m)
	}
	return list, nil
}

func index(list []ensemble.Member, number int) int {
	return slices.IndexFunc(list, func(m ensemble.Member) bool { return m.Number == number })
}

// KeepLast removes duplicate server IDs from a complete member list. Like Apache ZooKeeper, it
// keeps the last line for each ID. It returns nil if there are no duplicates or if a line is
// invalid.
func KeepLast(text []byte) []byte {
	last := make(map[int]string)
	var numbers []int
	duplicate := false
	for line := range lines(text) {
		m, _, err := parse(line)
		if err != nil {
			return nil
		}
		if _, ok := last[m.Number]; ok {
			duplicate = true
		} else {
			numbers = append(numbers, m.Number)
		}
		last[m.Number] = line
	}
	if !duplicate {
		return nil
	}
	var kept []byte
	for _, n := range numbers {
		kept = append(append(kept, last[n]...), '\n')
	}
	return kept
}
