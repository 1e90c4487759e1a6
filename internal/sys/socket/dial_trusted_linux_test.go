package socket

import (
	"errors"
	"net"
	"os"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// listenAs opens a port for an account, and accepts no connection.
func listenAs(t *testing.T, uid int, addr string) (port string) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = unix.Setfsuid(uid) // A new socket belongs to the thread's file system user.
	l, err := net.Listen("tcp", addr)
	_ = unix.Setfsuid(os.Geteuid())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return "127.0.0.1:" + port
}

func TestDialTrustedAcceptsThisAccount(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:0", ":0"} {
		conn, err := DialTrusted(t.Context(), "tcp", listenAs(t, os.Geteuid(), addr), nil)
		if err != nil {
			t.Fatalf("%s: %v", addr, err)
		}
		conn.Close()
	}
}

func TestDialTrustedRefusesAnotherAccount(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can listen as another account")
	}
	for _, addr := range []string{"127.0.0.1:0", ":0"} {
		for _, uid := range []int{4102, 871, 61184} { // a person, a system account and a dynamic user
			if _, err := DialTrusted(t.Context(), "tcp", listenAs(t, uid, addr), nil); !errors.Is(err, ErrForeignServer) {
				t.Errorf("%s of user %d: got %v, want ErrForeignServer", addr, uid, err)
			}
		}
	}
}

func TestOwnerOfTheRuntimeDirectoryIsAServer(t *testing.T) {
	dir := t.TempDir()
	others := installedServers(dir + "/missing")
	if got, want := installedServers(dir), append([]int{os.Geteuid()}, others...); !slices.Equal(got, want) {
		t.Errorf("got the accounts %v, want %v", got, want)
	}
}

func TestServiceAccounts(t *testing.T) {
	for uid, want := range map[int]bool{unknownPeer: false, 98: true, 1000: false, 61183: false, 61184: true, 65519: true, 65534: false, 2_100_000_000: false} {
		if got := isService(uid); got != want {
			t.Errorf("isService(%d) = %v, want %v", uid, got, want)
		}
	}
}
