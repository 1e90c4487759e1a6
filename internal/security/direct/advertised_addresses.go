package direct

import (
	"net"

	"github.com/mwqueue/mw/task"
)

// Addrs returns the addresses at which the process that wrote the record may be reachable. The
// local parameter is the caller's own address on its connection to ZooKeeper, and servers lists
// ZooKeeper's "host:port" addresses.
//
// A loopback address in the record means that the process runs on the same machine as a ZooKeeper
// server. A remote caller therefore tries the host of each server. This is safe, because only the
// intended process has the record's key. A caller that also reaches ZooKeeper over loopback may run beside
// another server, so it tries these hosts too, unless the record was written on its own network stack.
func Addrs(record task.Direct, local net.Addr, servers []string) []string {
	host, port, err := net.SplitHostPort(record.Addr)
	isElsewhere := record.Stack != "" && record.Stack != stack() && net.ParseIP(host).IsLoopback()
	if err != nil || IsHere(record.Addr, local) && !isElsewhere {
		return []string{record.Addr}
	}
	var addrs []string
	for _, server := range servers {
		if host, _, err := net.SplitHostPort(server); err == nil {
			addrs = append(addrs, net.JoinHostPort(host, port))
		}
	}
	return append(addrs, record.Addr)
}

// IsHere reports whether the caller can dial addr unchanged. addr is a "host:port" from another
// process's record. The local parameter is the caller's own address on its connection to ZooKeeper.
// If that connection does not use loopback, a loopback addr refers to another machine, and the
// result is false.
func IsHere(addr string, local net.Addr) bool {
	host, _, err := net.SplitHostPort(addr)
	from, ok := local.(*net.TCPAddr)
	return err == nil && ok && (from.IP.IsLoopback() || !net.ParseIP(host).IsLoopback())
}
