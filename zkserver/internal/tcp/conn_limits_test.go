package tcp_test

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Regression test: connections that sent nothing, or only half of a hello message, occupied every
// handshake slot for five seconds and delayed real members.
func TestIdleConnectionsDoNotLockOutMembers(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		for i := range 500 {
			c, err := p.here.Dial(t.Context(), "tcp", "")
			if err != nil {
				t.Fatal(err)
			}
			go c.Write(hello(4, 4, 2, 2, 1)[:i%40])
		}
		began := time.Now()
		in, _ := p.process(t, 2, 11)
		in.Write(record([]byte("here")))
		p.got.wait(t, "the frame", func() bool { return len(p.got.frames) == 1 })
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("a member was let in after %v", took)
		}
		time.Sleep(time.Minute)
	})
}

func TestSlowHelloTimesOut(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		c, err := p.here.Dial(t.Context(), "tcp", "")
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for _, b := range hello(4, 4, 2, 2, 1) { // one byte per second
			if _, err := c.Write([]byte{b}); err != nil {
				break
			}
			time.Sleep(time.Second)
		}
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("a slow hello was tolerated for %v", took)
		}
	})
}

// Servers that have not joined an ensemble may open only a few connections per host and send only
// small records. Their idle connections time out.
func TestJoiningConnectionsAreLimited(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		var taken []net.Conn
		for i := range 100 {
			c, err := p.here.Dial(t.Context(), "tcp", "")
			if err != nil {
				t.Fatal(err)
			}
			c.Write(helloOf(0, 4, 4, 2, 2+i, 1))
			b := make([]byte, 600)
			n, err := c.Read(b)
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case b[8] == 0:
				if refused := sendProcessID(t, c, 11); refused != "" {
					t.Fatal(refused)
				}
				taken = append(taken, c)
			case !strings.Contains(string(b[:n]), "too many"):
				t.Fatalf("refused with %q", b[:n])
			default:
				c.Close()
			}
		}
		if len(taken) != 16 {
			t.Errorf("got %d accepted connections, want 16", len(taken))
		}
		last := taken[len(taken)-1]
		if _, err := last.Write(record(bytes.Repeat([]byte{9}, 2<<20))); err == nil {
			t.Error("a joining server could send a 2 MiB record")
		}
		synctest.Wait()
		c, _ := p.connect(t, helloOf(0, 4, 4, 2, 2, 1))
		if refused := sendProcessID(t, c, 11); refused != "" {
			t.Fatal(refused)
		}
		began := time.Now()
		if _, err := io.Copy(io.Discard, c); err != nil || time.Since(began) > 15*time.Second {
			t.Errorf("an idle joining connection stayed open for %v: %v", time.Since(began), err)
		}
	})
}
