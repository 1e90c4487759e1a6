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

// A capture has all packets of a network of our own.
type capture struct {
	socket *os.File
	wg     sync.WaitGroup
	frames [][]byte
}

// capturePackets collects what crosses the network that the process is in, until it is stopped.
func capturePackets(t *testing.T, pid int) *capture {
	t.Helper()
	opened := make(chan error)
	c := new(capture)
	go func() {
		runtime.LockOSThread() // and never unlocked: the thread ends, as no other goroutine may use it
		opened <- c.open(pid)
	}()
	if err := <-opened; err != nil {
		t.Fatalf("capture packets: %v", err)
	}
	c.wg.Go(func() { c.read(c.socket.Read) }) // until stop sets a deadline
	return c
}

// open takes the thread into the network. The socket stays there.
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
		case errors.Is(err, unix.ENETDOWN): // a machine's link has gone; the others are there
		case err != nil:
			return
		default:
			c.frames = append(c.frames, slices.Clone(buffer[:n]))
		}
	}
}

// stop returns the packets. None may have been missed.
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
		// On a busy machine the reader lags. Packets overtake each other, so to leave out the last would leave gaps.
		c.read(func(b []byte) (int, error) { return unix.Read(int(fd), b) })
		if stats, err := unix.GetsockoptTpacketStats(int(fd), unix.SOL_PACKET, unix.PACKET_STATISTICS); err != nil || stats.Drops != 0 {
			t.Errorf("missed packets: %+v, %v", stats, err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	return c.frames
}

// A direction is one of the two of a TCP connection.
type direction struct{ from, to netip.AddrPort }

// A segment is part of what was sent in one direction, by its place there.
type segment struct {
	at   uint32
	data []byte
}

// streams puts together what TCP connections have carried in each direction.
func streams(t *testing.T, frames [][]byte) map[direction][]byte {
	t.Helper()
	first := make(map[direction]uint32)
	segments := make(map[direction][]segment)
	acknowledged := make(map[direction]uint32) // how many bytes have arrived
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
				break // the network has lost a packet, and the machine was gone before it sent that again
			}
			if known := len(all) - int(part.at); known < len(part.data) { // each crosses two links
				all = append(all, part.data[known:]...)
			}
		}
		sent[d] = all
	}
	return sent
}
