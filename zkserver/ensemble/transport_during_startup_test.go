package ensemble_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// A slowMachine is slow to restore a state.
type slowMachine struct {
	*machine
	takes time.Duration
}

func (m slowMachine) Restore(r io.Reader) error {
	time.Sleep(m.takes)
	return m.machine.Restore(r)
}

// A recordingTransport reports its Run calls and sent frames to the test.
type recordingTransport struct {
	runs chan ensemble.Receiver
	sent chan []byte
}

func newRecordingTransport() *recordingTransport {
	return &recordingTransport{runs: make(chan ensemble.Receiver, 9), sent: make(chan []byte, 999)}
}

func (m *recordingTransport) Run(ctx context.Context, r ensemble.Receiver) error {
	m.runs <- r
	<-ctx.Done()
	return nil
}

func (m *recordingTransport) SendRaft(int, *pb.Message) {}

func (m *recordingTransport) SetMembers([]ensemble.Member) {}

func (m *recordingTransport) SendFrame(_ int, frame []byte) { m.sent <- frame }

func (m *recordingTransport) SendSnapshot(context.Context, int, func(ensemble.Part) (io.ReadCloser, error)) error {
	return nil
}

// seeded returns the configuration of a former standalone server that has become a member. The
// takes parameter is how long its machine needs to restore a snapshot.
func seeded(t *testing.T, takes time.Duration) (ensemble.Config, *recordingTransport) {
	t.Helper()
	disk, transport := waltest.New(1), newRecordingTransport()
	if err := ensemble.Seed(ensemble.Config{Dir: dir, FS: disk}, 1, newMachine().Capture()); err != nil {
		t.Fatal(err)
	}
	cfg := ensemble.Config{
		Dir: dir, FS: disk, Machine: newMachine(), Transport: transport,
		Number: 3, Members: []ensemble.Member{{Number: 1}, {Number: 2}, {Number: 3}},
	}
	becomeMember(t, cfg, transport)
	cfg.Machine = slowMachine{newMachine(), takes}
	return cfg, transport
}

// becomeMember runs a node until it has received hellos from two new members.
func becomeMember(t *testing.T, cfg ensemble.Config, transport *recordingTransport) {
	t.Helper()
	n, err := ensemble.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ran := make(chan error)
	go func() { ran <- n.Run(t.Context()) }()
	r := <-transport.runs
	synctest.Wait()
	select {
	case <-n.Ready():
		t.Error("the node is ready before any hello has arrived")
	default:
	}
	for from := 1; from <= 2; from++ {
		first := ensemble.Credentials{Number: from, Directory: uint64(10 + from)}
		r.ReceiveFrame(first, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{3}, first.Directory), 12))
	}
	<-n.Ready()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	<-ran
	for len(transport.sent) > 0 {
		<-transport.sent
	}
}

// A server that was seeded with data must stop when a member of another ensemble connects.
func TestSeededServerStopsIfPeersHaveEnsemble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, transport := waltest.New(1), newRecordingTransport()
		if err := ensemble.Seed(ensemble.Config{Dir: dir, FS: disk}, 1, newMachine().Capture()); err != nil {
			t.Fatal(err)
		}
		n, err := ensemble.Open(ensemble.Config{
			Dir: dir, FS: disk, Machine: newMachine(), Transport: transport,
			Number: 3, Members: []ensemble.Member{{Number: 1}, {Number: 2}, {Number: 3}},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		go func() {
			r := <-transport.runs
			if _, err := r.Admit(ensemble.Credentials{Number: 2, Cluster: 7, Directory: 5, Member: 9, Joined: 1}); err != nil {
				t.Error(err)
			}
		}()
		if err := n.Run(t.Context()); !errors.Is(err, ensemble.ErrSecondEnsemble) || !strings.Contains(err.Error(), "member 2 belongs to another ensemble") {
			t.Errorf("Run returned %v", err)
		}
	})
}

// An ensemble's only voter must stop if a configured peer has founded a separate ensemble without
// it.
func TestOnlyVoterStopsOnForeignEnsemble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, transport := seeded(t, 0)
		n, err := ensemble.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		ran := make(chan error, 1)
		go func() { ran <- n.Run(t.Context()) }()
		r := <-transport.runs
		<-n.Ready()
		for _, c := range []ensemble.Credentials{{Number: 9, Cluster: 7}, {Number: 1}, {Number: 1, Cluster: 7, Directory: 11}} {
			if len(ran) > 0 {
				t.Fatalf("the node stopped for a server that is not configured or has no ensemble: %v", <-ran)
			}
			_, _ = r.Admit(c)
			synctest.Wait()
		}
		if err := <-ran; !errors.Is(err, ensemble.ErrSecondEnsemble) {
			t.Errorf("Run returned %v", err)
		}
	})
}

// Regression test: if a member took more than 10 s to load its data, the other members founded an
// ensemble without that data.
func TestLoadingMemberAnswersHellos(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, transport := seeded(t, time.Minute)
		began, opened := time.Now(), make(chan *ensemble.Node)
		go func() {
			n, err := ensemble.Open(cfg)
			if err != nil {
				t.Error(err)
			}
			opened <- n
		}()
		r := <-transport.runs
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the transport started after %v", took)
		}
		first := ensemble.Credentials{Number: 1, Directory: 11}
		if _, err := r.Admit(first); err != nil {
			t.Errorf("a bootstrapping server was rejected: %v", err)
		}
		hello := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{3}, 11), 12)
		r.ReceiveFrame(first, hello)
		if got := <-transport.sent; got[0] != 5 || binary.BigEndian.Uint64(got[1:]) != 11 {
			t.Errorf("got reply %x, want FrameWait", got)
		}
		n := <-opened
		if took := time.Since(began); took < time.Minute {
			t.Errorf("loaded in %v, which proves nothing", took)
		}
		if r.Credentials().Cluster == 0 {
			t.Error("the node has no ensemble ID after loading")
		}
		ctx, cancel := context.WithCancel(t.Context())
		ran := make(chan error)
		go func() { ran <- n.Run(ctx) }()
		<-n.Ready()
		if len(transport.runs) > 0 {
			t.Error("the transport is run twice")
		}
		cancel()
		<-ran
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestCloseStopsEarlyTransport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, takes := range []time.Duration{0, time.Minute} {
			cfg, transport := seeded(t, takes)
			n, err := ensemble.Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			if ran := len(transport.runs) > 0; ran != (takes > 0) {
				t.Errorf("after %v the transport runs: %v", takes, ran)
			}
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		} // synctest fails the test if a goroutine leaks
	})
}
