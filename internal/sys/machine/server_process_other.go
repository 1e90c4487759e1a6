//go:build !linux

package machine

import "net/netip"

// Listener describes the local server process that listens on an address. It returns nil on systems
// other than Linux.
func Listener(netip.AddrPort) *Machine { return nil }

// ListensEverywhere reports whether a local process listens on a port with a wildcard address. It
// returns false on systems other than Linux.
func ListensEverywhere(netip.AddrPort) bool { return false }
