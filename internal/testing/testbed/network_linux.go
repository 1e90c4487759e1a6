package testbed

import (
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
)

// switchSetup creates the switch. Its filter passes ARP, so that a sender gets no "host unreachable" error.
const switchSetup = `
ip link add switch up type bridge
nft 'add table bridge bed; add chain bridge bed faults { type filter hook forward priority 0; }'`

// hostSetup takes the open ports and the host's address.
const hostSetup = `
nft -f - <<END
table inet firewall {
	set open { type inet_service; flags interval; auto-merge; elements = { %s }; }
	set blocked { type inet_service; flags dynamic; }
	chain input {
		type filter hook input priority 0; policy drop
		iifname != eth0 accept
		ct state established,related accept
		tcp dport @open accept
		tcp flags == syn add @blocked { tcp dport }
	}
}
END
ip -batch - <<END
link set lo up
address add %s/24 dev eth0
link set eth0 up
route add default dev eth0
END`

func (h *Host) switchPort() string { return fmt.Sprintf("port%d", h.number) }

// connect attaches the host to the switch. Its MAC address stays the same across reboots.
func (h *Host) connect() {
	h.bed.t.Helper()
	h.bed.onHub(fmt.Sprintf("ip link add %s up master switch type veth peer eth0 address 02:00:00:00:00:%02x netns %s",
		h.switchPort(), h.number, h.init.Load().pid))
	h.Run(fmt.Sprintf(hostSetup, h.bed.cfg.Ports, h.IP))
}

// AddNames makes more names resolve to the host. Running Go programs notice them within five seconds.
func (h *Host) AddNames(names ...string) {
	h.bed.t.Helper()
	h.bed.onHub("echo " + h.IP + " " + Quote(strings.Join(names, " ")) + " >> etc_hosts")
}

// OpenPorts opens more TCP ports until the host reboots, for example "80, 9000-9100".
func (h *Host) OpenPorts(ports string) {
	h.bed.t.Helper()
	h.Run("nft 'add element inet firewall open { " + ports + " }'")
}

// BlockedPorts returns the ports to which the firewall has dropped a connection.
func (h *Host) BlockedPorts() []string {
	h.bed.t.Helper()
	elements := regexp.MustCompile(`elements = \{[^}]*`).FindString(h.Run("nft list set inet firewall blocked"))
	return regexp.MustCompile(`\d+`).FindAllString(elements, -1)
}

// Silence drops all packets from and to the host until [Bed.Heal]. Its processes keep running.
func (h *Host) Silence() {
	h.bed.t.Helper()
	h.bed.drop("ip saddr "+h.IP, "ip daddr "+h.IP)
}

// Partition drops all packets between one host and each of the others until [Bed.Heal].
func (b *Bed) Partition(one *Host, others ...*Host) {
	b.t.Helper()
	for _, other := range others {
		b.drop("ip saddr "+one.IP+" ip daddr "+other.IP, "ip saddr "+other.IP+" ip daddr "+one.IP)
	}
}

func (b *Bed) drop(outbound, inbound string) {
	b.t.Helper()
	b.onHub(fmt.Sprintf("nft 'add rule bridge bed faults %s drop; add rule bridge bed faults %s drop'", outbound, inbound))
}

// Heal ends all silences and partitions.
func (b *Bed) Heal() {
	b.t.Helper()
	b.onHub("nft flush chain bridge bed faults")
}

// Listen lets the test serve a TCP port of the host, and opens that port in the firewall.
func (h *Host) Listen(port string) (l net.Listener) {
	h.bed.t.Helper()
	h.OpenPorts(port)
	h.bed.check(h.enter("net", func() (err error) {
		l, err = net.Listen("tcp4", ":"+port)
		return err
	}))
	h.bed.t.Cleanup(func() { l.Close() })
	return l
}

// Forward returns a loopback address of the test's own network that leads to a TCP port of the host.
func (h *Host) Forward(port string) (addr string) {
	h.bed.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	h.bed.check(err)
	h.bed.t.Cleanup(func() { l.Close() })
	go func() { // Ends when the listener is closed.
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go h.relay(conn, port)
		}
	}()
	return l.Addr().String()
}

// relay copies between a connection and a port of the host, until either side closes its connection.
func (h *Host) relay(outer net.Conn, port string) {
	defer outer.Close()
	var inner net.Conn
	err := h.enter("net", func() (err error) {
		inner, err = net.Dial("tcp4", "127.0.0.1:"+port)
		return err
	})
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(inner, outer)
		inner.Close()
	}()
	_, _ = io.Copy(outer, inner)
}
