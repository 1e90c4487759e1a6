package zkserver

import (
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/internal/socket"
	"github.com/mwqueue/mw/zkserver/wire"
)

func TestEveryOtherRequestEndsAStreakOfWrites(t *testing.T) {
	for name, interrupt := range map[string]func(writer, other *peer){
		"a read of another":  func(_, other *peer) { other.send(wire.OpGetData, getRoot) },
		"a write of another": func(_, other *peer) { other.send(wire.OpSetData, setRoot) },
		"its own read":       func(writer, _ *peer) { writer.send(wire.OpGetData, getRoot) },
		"two writes at once": func(writer, _ *peer) {
			writer.send(wire.OpSetData, setRoot)
			writer.send(wire.OpSetData, setRoot)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newRig(t)
			b.replica.inline = inlineLimits{lone: true}
			writer, other := b.connect(1), b.connect(2)
			writer.socket, other.socket = new(socket.Conn), new(socket.Conn) // not used: the apply thread sends nothing
			answer := func() {
				synctest.Wait()
				b.apply()
				writer.replies()
				other.replies()
			}
			for range 2 {
				for i := 1; i <= loneAfter+2; i++ {
					writer.send(wire.OpSetData, setRoot)
					if answer(); b.lastWasLone() != (i >= loneAfter) {
						t.Fatalf("before or after %s, write %d: lone = %t", name, i, b.lastWasLone())
					}
				}
				interrupt(writer, other)
				answer()
			}
		})
	}
}
