package main

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A capture collects all packets in a network namespace that the test created.
type capture struct {
	socket *os.File
	wg     sync.WaitGroup
	frames [][]byte
}

// capturePackets starts capturing packets in the network namespace of process pid.
func capturePackets(t *testing.T, pid int) *capture {
	t.Helper()
	opened := make(chan error)
	c := new(capture)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread is discarded after it changes namespace
		opened <- c.open(pid)
	}()
	if err := <-opened; err != nil {
		t.Fatalf("capture packets: %v", err)
	}
	c.wg.Go(func() { c.read(c.socket.Read) }) // returns when stop sets a deadline
	return c
}

// open moves the current thread into the namespace and opens a packet socket, which stays in that
// namespace.
func (c *capture) open(pid int) error {
	network, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return err
	}
	defer network.Close()
	if err := unix.Setns(int(network.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	every := binary.NativeEndian.Uint16([]byte{unix.ETH_P_ALL >> 8, unix.ETH_P_ALL & 0xff})
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, int(every))
	if err != nil {
		return err
	}
	c.socket = os.NewFile(uintptr(fd), "packets")
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20)
}

func (c *capture) read(next func([]byte) (int, error)) {
	buffer := make([]byte, 1<<17)
	for {
		n, err := next(buffer)
		switch {
		case errors.Is(err, unix.ENETDOWN): // one machine's link went down; keep reading
		case err != nil:
			return
		default:
			c.frames = append(c.frames, slices.Clone(buffer[:n]))
		}
	}
}

// stop ends the capture and returns the packets. It fails the test if any were dropped.
func (c *capture) stop(t *testing.T) [][]byte {
	t.Helper()
	defer c.socket.Close()
	if err := c.socket.SetReadDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	c.wg.Wait()
	raw, err := c.socket.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := raw.Control(func(fd uintptr) {
		// Drain the socket, because the reading goroutine lags on a busy machine. Packets arrive
		// out of order, so omitting the last packets would leave gaps in the TCP streams.
		c.read(func(b []byte) (int, error) { return unix.Read(int(fd), b) })
		if stats, err := unix.GetsockoptTpacketStats(int(fd), unix.SOL_PACKET, unix.PACKET_STATISTICS); err != nil || stats.Drops != 0 {
			t.Errorf("missed packets: %+v, %v", stats, err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	return c.frames
}

// A direction identifies one direction of a TCP connection.
type direction struct{ from, to netip.AddrPort }

// A segment is a TCP payload and its offset in the stream.
type segment struct {
	at   uint32
	data []byte
}

// streams reassembles the bytes that were sent in each direction of each TCP connection.
func streams(t *testing.T, frames [][]byte) map[direction][]byte {
	t.Helper()
	first := make(map[direction]uint32)
	segments := make(map[direction][]segment)
	acknowledged := make(map[direction]uint32) // the number of bytes that the receiver acknowledged
	for _, frame := range frames {
		const ethernet, syn, ack = 14, 2, 16
		if len(frame) < ethernet+40 || binary.BigEndian.Uint16(frame[12:]) != unix.ETH_P_IP || frame[ethernet+9] != unix.IPPROTO_TCP {
			continue
		}
		ip := frame[ethernet : ethernet+int(binary.BigEndian.Uint16(frame[ethernet+2:]))]
		tcp := ip[4*(ip[0]&15):]
		d := direction{
			netip.AddrPortFrom(netip.AddrFrom4([4]byte(ip[12:])), binary.BigEndian.Uint16(tcp)),
			netip.AddrPortFrom(netip.AddrFrom4([4]byte(ip[16:])), binary.BigEndian.Uint16(tcp[2:])),
		}
		number := binary.BigEndian.Uint32(tcp[4:])
		if tcp[13]&syn != 0 {
			first[d] = number + 1
		}
		if back := (direction{d.to, d.from}); tcp[13]&ack != 0 {
			acknowledged[back] = max(acknowledged[back], binary.BigEndian.Uint32(tcp[8:])-first[back])
		}
		if data := tcp[4*(tcp[12]>>4):]; len(data) > 0 {
			segments[d] = append(segments[d], segment{number, data})
		}
	}
	sent := make(map[direction][]byte)
	for d, parts := range segments {
		for i := range parts {
			parts[i].at -= first[d]
		}
		slices.SortStableFunc(parts, func(a, b segment) int { return cmp.Compare(a.at, b.at) })
		var all []byte
		for _, part := range parts {
			if int(part.at) > len(all) && int(acknowledged[d]) > len(all) {
				t.Fatalf("%s to %s: byte %d has arrived, but was not seen", d.from, d.to, len(all))
			}
			if int(part.at) > len(all) {
				break // a packet was lost, and the sender exited before retransmitting it
			}
			if known := len(all) - int(part.at); known < len(part.data) { // each packet is captured twice, once per link
				all = append(all, part.data[known:]...)
			}
		}
		sent[d] = all
	}
	return sent
}
