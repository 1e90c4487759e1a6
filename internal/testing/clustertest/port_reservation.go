package clustertest

import (
	"fmt"
	"net"
	"runtime"
	"sync"
	"syscall"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// An Address is a reserved TCP address on the loopback interface. The reservation lasts until
// [Address.Release], even while the program that listens there is down. Without the reservation,
// the kernel could give the port to an outgoing connection. An Address is safe for concurrent use.
type Address struct {
	addr *net.TCPAddr

	mu   sync.Mutex // protects hold
	hold int        // a socket that is bound but not listening; -1 after Release
}

// HoldAddress reserves a free loopback address. The caller must release it.
//
// The reservation is a bound socket that does not listen. Linux lets a server listen on the same
// port if both sockets set SO_REUSEADDR (see socket(7)), and never picks that port as an ephemeral
// port. On other systems the address is not reserved; it was merely free during the call.
func HoldAddress() (*Address, error) {
	fd, addr, err := socket.ReservePort(0)
	if err != nil {
		return nil, fmt.Errorf("clustertest: find a free port: %w", err)
	}
	a := &Address{addr: addr, hold: fd}
	if runtime.GOOS != "linux" {
		a.Release()
	}
	return a, nil
}

// String returns the address as host:port.
func (a *Address) String() string { return a.addr.String() }

// Release ends the reservation. It is idempotent.
func (a *Address) Release() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hold >= 0 {
		syscall.Close(a.hold)
		a.hold = -1
	}
}
