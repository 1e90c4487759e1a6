package mwtest

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"syscall"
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
	fd, addr, err := bindLoopback()
	if err != nil {
		return nil, fmt.Errorf("mwtest: find a free port: %w", err)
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

// bindLoopback binds a socket to a free port without listening on it.
func bindLoopback() (int, *net.TCPAddr, error) {
	syscall.ForkLock.RLock() // keeps child processes from inheriting the socket
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return -1, nil, err
	}
	addr, err := bindTo(fd)
	if err != nil {
		syscall.Close(fd)
		return -1, nil, err
	}
	return fd, addr, nil
}

func bindTo(fd int) (*net.TCPAddr, error) {
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return nil, err
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return nil, err
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		return nil, err
	}
	at, ok := name.(*syscall.SockaddrInet4)
	if !ok {
		return nil, errors.New("the socket has no IPv4 address")
	}
	return &net.TCPAddr{IP: net.IP(at.Addr[:]), Port: at.Port}, nil
}
