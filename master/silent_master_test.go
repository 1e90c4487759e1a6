package master

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A contest has several contenders for /master, in virtual time.
type contest struct {
	t          *testing.T
	observer   *coordinator.Session
	contenders []*contender
	terms      atomic.Int32
	onElected  atomic.Pointer[func(*contender)]
}

// A contender is a master without a scheduler. It reaches the server, and is reached by standbys, through proxies.
type contender struct {
	toServer, fromPeers *zktest.Proxy
	session             *coordinator.Session
	transport           *http.Transport // leads to this contender
	sender              heartbeatSender
	briefTerms          atomic.Int32
}

func inContest(t *testing.T, contenders int, test func(*contest)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(3 * time.Second) }) // A session without a server takes a moment to close.
		server := zktest.NewServer(t, zktest.InMemory)
		connect := func(l *zktest.Listener, servers ...string) *coordinator.Session {
			s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: servers, Dial: l.Dial, SessionTimeout: coordinator.LongTimeout})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { s.Close() })
			return s
		}
		c := &contest{t: t, observer: connect(server.Listener())}
		for range contenders {
			front, port, peers := zktest.NewListener(), zktest.NewListener(), zktest.NewListener()
			m := &contender{
				toServer: zktest.NewMemoryProxy(t, front, server.Listener()), fromPeers: zktest.NewMemoryProxy(t, peers, port),
				transport: &http.Transport{DialContext: peers.Dial, DisableKeepAlives: true},
			}
			m.session = connect(front, "a:1", "b:1", "c:1") // Several addresses give it the timeouts for an ensemble.
			m.sender.s = m.session
			web := &http.Server{Handler: &m.sender}
			go web.Serve(port)
			t.Cleanup(func() { web.Close() })
			c.contenders = append(c.contenders, m)
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		for i, m := range c.contenders {
			running.Go(func() { c.campaign(m, task.Term{Master: strconv.Itoa(i)}) })
			time.Sleep(time.Second)
		}
		time.Sleep(5 * time.Second)
		test(c)
	})
}

func (c *contest) campaign(m *contender, record task.Term) {
	var deposing sync.WaitGroup
	defer deposing.Wait()
	deposing.Go(func() {
		m.session.DeposeDead(c.t.Context(), record, func(ctx context.Context, active task.Term) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			i, _ := strconv.Atoi(active.Master)
			detector := newSilenceDetector(m.session, &m.briefTerms)
			go receiveHeartbeats(ctx, c.contenders[i].transport, detector.heartbeat)
			return detector.await(ctx)
		})
	})
	for {
		term, err := m.session.CampaignAs(c.t.Context(), record)
		if err != nil {
			return
		}
		c.terms.Add(1)
		m.sender.begin(term)
		go answerChallenges(m.session, term)
		go expireLeases(m.session, term, zerolog.Nop())
		if hook := c.onElected.Load(); hook != nil {
			(*hook)(m)
		}
		select {
		case <-term.Context().Done():
		case <-c.t.Context().Done():
			return
		}
	}
}

func (c *contest) active() *contender {
	data, _, err := c.observer.Get(c.t.Context(), task.MasterPath)
	if err != nil {
		c.t.Fatal(err)
	}
	i, _ := strconv.Atoi(string(data))
	return c.contenders[i]
}

// expectTakeovers checks the number of takeovers so far, and that no session has ended.
func (c *contest) expectTakeovers(least, most int32) {
	c.t.Helper()
	if n := c.terms.Load() - 1; n < least || n > most {
		c.t.Fatalf("%d takeovers, want %d to %d", n, least, most)
	}
	for i, m := range c.contenders {
		if err := context.Cause(m.session.Context()); err != nil {
			c.t.Fatalf("master %d: %v", i, err)
		}
	}
}

func (m *contender) setMode(mode zktest.Mode) {
	m.toServer.SetMode(mode)
	m.fromPeers.SetMode(mode)
}

func TestStandbyReplacesSilentMasterEveryTime(t *testing.T) {
	faults := []func(*contender){
		func(m *contender) { m.setMode(zktest.Silence) },
		func(m *contender) { m.toServer.SetMode(zktest.Silence) },
		func(m *contender) { m.toServer.SetMode(zktest.DropReplies) },
	}
	for _, contenders := range []int{2, 3} {
		inContest(t, contenders, func(c *contest) {
			for i := range int32(20) {
				m := c.active()
				faults[int(i)%len(faults)](m)
				time.Sleep(4 * time.Second)
				c.expectTakeovers(i+1, i+1)
				m.setMode(zktest.Pass)
				m.toServer.Cut() // The connection may have lost replies.
				time.Sleep(3*time.Second + time.Duration(i)*70*time.Millisecond)
			}
		})
	}
}

func TestStandbyTakesOverInTimeIfItsServerIsOnTheSilentHost(t *testing.T) {
	for phase := time.Duration(0); phase < time.Second; phase += 300 * time.Millisecond {
		inContest(t, 2, func(c *contest) {
			time.Sleep(phase)
			c.contenders[0].setMode(zktest.Silence)
			c.contenders[1].toServer.SetMode(zktest.Silence)
			time.Sleep(3 * time.Second) // the longest time until a session leaves its server
			c.contenders[1].toServer.SetMode(zktest.Pass)
			time.Sleep(1500 * time.Millisecond)
			c.expectTakeovers(1, 1)
		})
	}
}

// A remote worker cannot renew its lease while the master that serves its API is silent. The new master grants it a
// full TTL, and the old master cannot expire it, even if its writes still arrive.
func TestLeaseOutlastsSilentMaster(t *testing.T) {
	const ttl = 10 * time.Second
	record := records.Lease{Seconds: ttl.Seconds()}.Encode()
	for _, mode := range []zktest.Mode{zktest.Silence, zktest.DropReplies} {
		inContest(t, 2, func(c *contest) {
			ctx, old := c.t.Context(), c.active()
			for _, path := range []string{records.LeaseDir, task.WorkerPath("r"), records.LeasePath("r")} {
				if _, err := old.session.Create(ctx, path, record, coordinator.Persistent); err != nil {
					c.t.Fatal(err)
				}
			}
			expectRegistered := func(want bool) {
				c.t.Helper()
				if _, got, err := c.observer.Exists(ctx, task.WorkerPath("r")); got != want || err != nil {
					c.t.Fatalf("mode %v: registered = %t, %v; want %t", mode, got, err, want)
				}
			}
			time.Sleep(ttl / 4)
			old.setMode(mode)
			time.Sleep(ttl)
			c.expectTakeovers(1, 1)
			expectRegistered(true)
			for range 8 {
				if _, err := c.active().session.Set(ctx, records.LeasePath("r"), record, coordinator.AnyVersion); err != nil {
					c.t.Fatal(err)
				}
				old.setMode(zktest.Pass)
				old.toServer.Cut()
				time.Sleep(ttl / 4)
			}
			expectRegistered(true)
			time.Sleep(ttl)
			expectRegistered(false)
		})
	}
}

func TestMonitoringAnIdleMasterWritesNothing(t *testing.T) {
	inContest(t, 3, func(c *contest) {
		zxid := func() int64 {
			return c.observer.ReadEach(c.t.Context(), []coordinator.Read{coordinator.ReadChildren("/")})[0].Zxid
		}
		before := zxid()
		time.Sleep(time.Minute)
		if after := zxid(); before == 0 || after != before {
			c.t.Errorf("the zxid went from %x to %x", before, after)
		}
	})
}

func TestWorkingMasterIsNotReplaced(t *testing.T) {
	all := func(c *contest, mode zktest.Mode) {
		for _, m := range c.contenders {
			m.toServer.SetMode(mode)
		}
	}
	for name, fault := range map[string]func(*contest){
		"standbys cannot reach it":     func(c *contest) { c.active().fromPeers.SetMode(zktest.Silence) },
		"standbys get no replies":      func(c *contest) { c.active().fromPeers.SetMode(zktest.DropReplies) },
		"its port refuses connections": func(c *contest) { c.active().fromPeers.Close() },
		"a standby is cut off": func(c *contest) {
			c.active().fromPeers.SetMode(zktest.Silence)
			c.contenders[1].toServer.SetMode(zktest.DropReplies)
			time.Sleep(15 * time.Second)
			c.contenders[1].toServer.SetMode(zktest.Pass)
		},
		"its server goes silent": func(c *contest) {
			c.active().toServer.SetMode(zktest.Silence)
			time.Sleep(2900 * time.Millisecond)
			all(c, zktest.Pass)
		},
		"all servers pause, and it reconnects last": func(c *contest) {
			all(c, zktest.Silence)
			time.Sleep(18 * time.Second)
			c.contenders[1].toServer.SetMode(zktest.Pass)
			time.Sleep(2 * time.Second)
			all(c, zktest.Pass)
		},
		"the servers are slow": func(c *contest) {
			c.active().fromPeers.SetMode(zktest.Silence)
			for _, m := range c.contenders {
				m.toServer.SetDelay(200*time.Millisecond, 400*time.Millisecond)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inContest(t, 3, func(c *contest) {
				fault(c)
				time.Sleep(time.Minute)
				c.expectTakeovers(0, 0)
			})
		})
	}
}

func TestMastersThatStallWhenElectedStopReplacingEachOther(t *testing.T) {
	inContest(t, 2, func(c *contest) {
		stall := func(m *contender) {
			m.setMode(zktest.Silence)
			time.Sleep(6 * time.Second)
			m.setMode(zktest.Pass)
		}
		c.onElected.Store(&stall)
		stall(c.active())
		time.Sleep(2 * time.Minute)
		c.expectTakeovers(1, 6)
	})
}

func TestAnotherProgramsZnodeIsNoChallenge(t *testing.T) {
	inContest(t, 2, func(c *contest) {
		if _, err := c.observer.Create(c.t.Context(), challengePath, nil, coordinator.Persistent); err != nil {
			c.t.Fatal(err)
		}
		c.active().fromPeers.SetMode(zktest.Silence)
		time.Sleep(10 * time.Second)
		c.expectTakeovers(0, 0)
		if _, _, err := c.observer.Get(c.t.Context(), challengePath); err != nil {
			c.t.Error(err)
		}
	})
}

func TestShareHost(t *testing.T) {
	master := task.Direct{Addr: "h1:7200", Stack: "a"}
	for worker, want := range map[task.Direct]bool{
		{Addr: "192.0.2.1:7201", Stack: "a"}: true,
		{Addr: "h1:7201"}:                    true,
		{Addr: "h2:7200", Stack: "b"}:        false,
		{}:                                   false,
	} {
		if got := shareHost(worker, master); got != want {
			t.Errorf("shareHost(%+v) = %t, want %t", worker, got, want)
		}
	}
}
