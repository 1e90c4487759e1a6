package socket

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"syscall"
)

// This file confines listeners to a range of TCP ports, so that a firewall can admit them.

// ParsePortRange returns the bounds of a range such as "7200-7299".
func ParsePortRange(ports string) (first, last int, err error) {
	from, to, _ := strings.Cut(ports, "-")
	first, errFirst := strconv.Atoi(from)
	last, errLast := strconv.Atoi(to)
	if errFirst != nil || errLast != nil || first < 1 || last <= first || last > 65535 {
		return 0, 0, fmt.Errorf("%q is not a range of ports such as 7200-7299", ports)
	}
	return first, last, nil
}

// ListenInRange listens on addr. If its port is 0 and ports is not empty, Listen uses a free port of that range.
//
// The search starts at a random port. A closed port proves that a process is dead, so a restarted
// process should not take the port of its predecessor.
func ListenInRange(addr, ports string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || port != "0" || ports == "" {
		return net.Listen("tcp", addr)
	}
	first, last, err := ParsePortRange(ports)
	if err != nil {
		return nil, err
	}
	size := last - first + 1
	start := rand.N(size)
	for i := range size {
		l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(first+(start+i)%size)))
		if !errors.Is(err, syscall.EADDRINUSE) {
			return l, err
		}
	}
	return nil, fmt.Errorf("all of the ports %s are in use; choose a wider range with --ports", ports)
}
