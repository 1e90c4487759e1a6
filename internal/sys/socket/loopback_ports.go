package socket

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
)

// This file finds and reserves TCP ports on 127.0.0.1, for tests and benchmarks.

// lastPort is the port that FreePort has tried last.
var lastPort atomic.Int32

func init() { lastPort.Store(10_000 + rand.Int32N(20_000)) }

// FreePort returns a port that was free a moment ago. The port is below the ephemeral range, so the
// kernel cannot assign it to another socket while a killed server restarts.
func FreePort() (port string, err error) {
	for range 100 {
		port = fmt.Sprint(lastPort.Add(1))
		var l net.Listener
		if l, err = net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			return port, l.Close()
		}
	}
	return "", err
}

// ReservePort binds a socket to a port without listening on it. Port 0 selects a free port. The caller must
// close the socket, which is -1 after an error.
func ReservePort(port int) (socket int, addr *net.TCPAddr, err error) {
	syscall.ForkLock.RLock() // keeps child processes from inheriting the socket
	socket, err = syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(socket)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return -1, nil, err
	}
	if addr, err = bind(socket, port); err != nil {
		syscall.Close(socket)
		return -1, nil, err
	}
	return socket, addr, nil
}

func bind(socket, port int) (*net.TCPAddr, error) {
	if err := syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return nil, err
	}
	if err := syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}); err != nil {
		return nil, err
	}
	name, err := syscall.Getsockname(socket)
	if err != nil {
		return nil, err
	}
	at := name.(*syscall.SockaddrInet4)
	return &net.TCPAddr{IP: at.Addr[:], Port: at.Port}, nil
}
