package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/cluster/enroll"
)

// DetectAddress returns the address of the interface with the default route. Without such a route, the
// machine must have only one interface with an address.
func DetectAddress() (string, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return "", err
	}
	routes, _ := os.ReadFile("/proc/net/route") // exists only on Linux
	var found []string
	for _, i := range interfaces {
		address := firstAddress(i)
		if address == "" {
			continue
		}
		if strings.Contains(string(routes), "\n"+i.Name+"\t00000000\t") {
			return address, nil
		}
		found = append(found, address)
	}
	switch len(found) {
	case 0:
		return "", errors.New("this machine has no network address")
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("this machine has several addresses (%s)", strings.Join(found, ", "))
}

func firstAddress(i net.Interface) string {
	addresses, _ := i.Addrs() // An interface that has disappeared has no addresses.
	for _, a := range addresses {
		if network, ok := a.(*net.IPNet); ok && network.IP.IsGlobalUnicast() && i.Flags&net.FlagUp != 0 {
			return network.IP.String()
		}
	}
	return ""
}

// listenAddress returns where a server with the given address listens: on all interfaces, unless the
// cluster is confined to loopback.
func listenAddress(address, port string) string {
	if !enroll.IsLoopback(address) {
		address = "0.0.0.0" // Go also accepts IPv6 connections on this address.
	}
	return net.JoinHostPort(address, port)
}

// CheckPorts returns an error if one of a server's ports is in use, or if the address does not lead to
// this machine. The address may be empty.
func CheckPorts(ctx context.Context, address string) error {
	for _, port := range []string{enroll.ClientPort, enroll.PeerPort, enroll.APIPort, enroll.JoinPort} {
		l, err := net.Listen("tcp", listenAddress(address, port))
		if err != nil {
			return fmt.Errorf("a server needs port %s: %w; stop the program that uses it", port, err)
		}
		if address != "" {
			err = probe(ctx, address, port)
		}
		l.Close()
		if err != nil {
			return fmt.Errorf("this machine is not reachable at %s: %w; check --address and the firewall", address, err)
		}
	}
	return nil
}

// explainAddress adds the likely cause to an error from a server's connection to itself, if no interface has the server's
// address. That alone is no error, because a router may translate the address.
func explainAddress(ctx context.Context, err error, g enroll.Grant, self enroll.Member) error {
	if err == nil || enroll.IsLoopback(self.Address) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	wanted, lookupErr := net.DefaultResolver.LookupIP(ctx, "ip", self.Address)
	local, listErr := net.InterfaceAddrs()
	isWanted := func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && slices.ContainsFunc(wanted, network.IP.Equal)
	}
	if lookupErr != nil || listErr != nil || slices.ContainsFunc(local, isWanted) {
		return err
	}
	remedy := fmt.Sprintf(`run "mw cluster remove %s" on another server, and join again`, self.Name)
	if len(g.Members) == 1 {
		remedy = `stop this host, and run "mw cluster restore --address NEW_ADDRESS"`
	}
	return fmt.Errorf("%w; this machine does not have the server's address %s; if the address has changed, %s", err, self.Address, remedy)
}

// probe returns an error unless the port accepts connections.
func probe(ctx context.Context, address, port string) error {
	dialer := net.Dialer{Timeout: 5 * time.Second}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(address, port))
	if err != nil {
		return err
	}
	return conn.Close()
}
