package zkconn

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// dialerBeforeCheck returns a connected dialer whose extension check has no reply yet, and the
// server's end of the connection.
func dialerBeforeCheck(t *testing.T) (*Dialer, io.Writer) {
	t.Helper()
	c, far := granted(t)
	d := New(Config{Servers: []string{"a:1"}})
	t.Cleanup(d.stop)
	d.current = c
	return d, far
}

// dialerAfterCheck returns a connected dialer whose extension check was answered with code, and the
// server's end of the connection.
func dialerAfterCheck(t *testing.T, code int32) (*Dialer, io.Writer) {
	t.Helper()
	d, far := dialerBeforeCheck(t)
	c := d.current
	go func() { _, _ = io.Copy(io.Discard, c) }()
	_, _ = far.Write(answer(c.extensionCheck.xid, code, nil))
	synctest.Wait()
	return d, far
}

// await returns an await for /a that reads /a and /b.
func await() *Call {
	c := NewAwait(UntilExists, "/a", 0, 2)
	c.Read(GetData, "/a", false)
	c.Read(Exists, "/b", true)
	return c
}

func TestAwaitRequiresServerSupport(t *testing.T) {
	for code, want := range map[int32]bool{0: true, codeNoNode: false, -6: false} {
		synctest.Test(t, func(t *testing.T) {
			d, _ := dialerAfterCheck(t, code)
			if keeps, ok := d.KeepsAwaits(t.Context()); keeps != want || !ok {
				t.Errorf("code %d: %v, %v, want %v", code, keeps, ok, want)
			}
			if sent := d.Send(await()); sent != want {
				t.Errorf("code %d: sent %v, want %v", code, sent, want)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		d, _ := dialerBeforeCheck(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if keeps, ok := d.KeepsAwaits(ctx); keeps || ok {
			t.Errorf("KeepsAwaits before the reply = %v, %v, want false, false", keeps, ok)
		}
		if d.Send(await()) { // after a reconnect, the new server may not support awaits
			t.Error("an await was sent before the extension check was answered")
		}
	})
}

// The extension check is buffered until the next request. KeepsAwaits must flush it instead of
// waiting for that request.
func TestKeepsAwaitsFlushesExtensionCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := dialerBeforeCheck(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		d.KeepsAwaits(ctx)
		out := d.current.out
		out.mu.Lock()
		defer out.mu.Unlock()
		if n := len(out.queued); n > 0 {
			t.Errorf("%d bytes are still to be sent", n)
		}
	})
}

// The replies to later calls can overtake the replies to an await.
func TestAwaitsAreAnsweredOutOfOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, far := dialerAfterCheck(t, 0)
		waits, later := await(), NewCall(1)
		later.Read(Exists, "/c", false)
		if !d.Send(waits) || !d.Send(later) {
			t.Fatal("not sent")
		}
		_, _ = far.Write(slices.Concat(answer(later.xid, 0, nil), answer(waits.xid, 0, []byte("data")), answer(waits.xid, codeNoNode, nil)))
		<-later.Done()
		<-waits.Done()
		data, _, ok := waits.Answers()[0].Data()
		if !waits.Complete() || !ok || string(data) != "data" || waits.Answers()[1].Watch == nil {
			t.Errorf("answers %+v", waits.Answers())
		}
	})
}

func TestAwaitEndsOnRejectionOrDisconnect(t *testing.T) {
	for name, end := range map[string]func(d *Dialer, c *Call, far io.Writer){
		"refused": func(_ *Dialer, c *Call, far io.Writer) { _, _ = far.Write(answer(c.xid, codeBadArguments, nil)) },
		"lost":    func(d *Dialer, _ *Call, _ io.Writer) { d.Disconnect() },
	} {
		synctest.Test(t, func(t *testing.T) {
			d, far := dialerAfterCheck(t, 0)
			waits := await()
			d.Send(waits)
			end(d, waits, far)
			if <-waits.Done(); waits.Complete() || waits.Refused() != (name == "refused") {
				t.Errorf("%s: complete %v, refused %v", name, waits.Complete(), waits.Refused())
			}
		})
	}
}

// The reply to an await can already be in flight when the await is cancelled.
func TestRepliesToCancelledAwaitAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, far := dialerAfterCheck(t, 0)
		waits, later := await(), NewCall(1)
		d.Send(waits)
		d.TakeBack(waits)
		later.Read(Exists, "/c", false)
		d.Send(later)
		back := d.current.pending[0]
		_, _ = far.Write(slices.Concat(answer(waits.xid, 0, []byte("data")), answer(waits.xid, 0, nil), answer(back.xid, 0, nil), answer(later.xid, 0, nil)))
		if <-later.Done(); !later.Complete() || isDone(waits) || len(d.current.awaits) != 0 {
			t.Errorf("later call: %v; cancelled await: %v; %d awaits pending", later.Answers(), waits.Answers(), len(d.current.awaits))
		}
	})
}

func isDone(c *Call) bool {
	select {
	case <-c.Done():
		return true
	default:
		return false
	}
}
