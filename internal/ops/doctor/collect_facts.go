package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/autoscale"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Config specifies the cluster that [Look] inspects.
type Config struct {
	// Coordinator holds the ZooKeeper connection settings. Its SessionTimeout should match that of
	// the masters and workers.
	Coordinator coordinator.Config

	// Servers lists the servers that the Coordinator field names, with the status that each has
	// reported. [Look] fills in their remaining fields.
	Servers []Server

	// Encrypted is true if connections to the servers use TLS.
	Encrypted bool

	// Keys lists the paths on this machine that may hold private keys. Access is true if the
	// connections use an access file.
	Keys   []string
	Access bool

	// CertFile and CAFile are the paths of this machine's certificate and trusted CAs, if they have their own files.
	CertFile, CAFile string

	// AccessErr is the error from loading the access file, which prevents contacting the servers.
	AccessErr error
}

// Limits on the number of tasks that Look reads.
const (
	recentTasks   = 100
	waitingTasks  = 500
	maxTaskGroups = 20 // groups of waiting tasks to diagnose
)

// Look collects facts from the servers, the active master and the workers, and contacts nothing
// else. It modifies nothing, and takes at most a few seconds.
func Look(ctx context.Context, cfg Config) Facts {
	f := Facts{Now: time.Now(), Servers: slices.Clone(cfg.Servers), Access: cfg.Access, AccessErr: cfg.AccessErr}
	f.Host, _ = os.Hostname()
	f.certificate, f.ca = machine.KeyFileOf(cfg.CertFile), machine.KeyFileOf(cfg.CAFile)
	for _, path := range cfg.Keys {
		if k := machine.KeyFileOf(path); k != nil {
			f.Keys = append(f.Keys, *k)
		}
	}
	var wg sync.WaitGroup
	for i := range f.Servers {
		if s := &f.Servers[i]; s.SameAs == "" {
			wg.Go(func() { s.probe(ctx, cfg.Encrypted) })
		}
	}
	if slices.ContainsFunc(cfg.Servers, func(s Server) bool { return s.Err == nil }) { // The probes own f.Servers.
		wg.Go(func() { f.Queue, f.QueueErr = collectQueue(ctx, cfg.Coordinator) })
	}
	wg.Wait()
	return f
}

// collectQueue reads the queue's state from ZooKeeper, the master and the workers. It returns no
// partial result, because missing facts would cause false findings.
func collectQueue(ctx context.Context, cfg coordinator.Config) (*Queue, error) {
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	client, err := submit.Open(submit.Config{Coordinator: cfg, Log: cfg.Log})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	q := &Queue{Asked: cfg.SessionTimeout, Granted: s.Timeout()}
	if err := client.Connect(ctx); err != nil {
		return nil, err
	}
	if q.pools, err = autoscale.ReadPools(ctx, s); err != nil {
		return nil, err
	}
	g, collecting := errgroup.WithContext(ctx)
	for _, collect := range []func(context.Context, *coordinator.Session, *submit.Client) error{
		q.collectMaster, q.collectWorkers, q.collectQueueSettings, q.collectTasks, q.collectEnsemble, q.collectBacklog, q.collectCounter, q.collectHooks,
		q.collectStore, q.collectWebhooks, q.collectJournals, q.collectTokens, q.collectHosts, q.collectAccountMode, q.collectHistory,
		q.collectClockStep, q.collectProvider,
	} {
		g.Go(func() error { return collect(collecting, s, client) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if err := q.collectStuck(ctx, client); err != nil {
		return nil, err
	}
	if err := q.collectSecrets(ctx, s); err != nil {
		return nil, err
	}
	if err := q.collectUpstreamWaits(ctx, s, client); err != nil {
		return nil, err
	}
	return q, nil
}

func (q *Queue) collectEnsemble(ctx context.Context, s *coordinator.Session, _ *submit.Client) (err error) {
	if q.Voters, err = s.Voters(ctx); err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrNoAuth) {
		return err
	}
	q.OpenToAll, err = s.OpenToAll(ctx, task.TasksPath)
	return err
}

func (q *Queue) collectMaster(ctx context.Context, s *coordinator.Session, client *submit.Client) error {
	master, leads, err := s.Exists(ctx, task.MasterPath)
	if err != nil || !leads {
		return err
	}
	data, assign, err := s.Get(ctx, task.AssignPath) // Read /assign after /master, so that its data is not from an earlier term.
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	q.Leads = true
	if assign.Mzxid < master.Czxid { // /assign is older than /master: the master is a person, or does not publish a Term.
		q.Master.Err = errors.New("it has not published an address")
		return nil
	}
	q.Term = task.ParseTerm(data)
	q.Term.Direct = task.Direct{} // the Direct field contains a secret
	if q.Master = client.AskMaster(ctx); q.Master.Err == nil {
		return nil
	}
	// A failover also makes the query fail. In that case, collect the facts about the new master.
	if err := s.Sync(ctx, task.MasterPath); err != nil {
		return err
	}
	now, leads, err := s.Exists(ctx, task.MasterPath)
	if err != nil || leads && now.Czxid == master.Czxid {
		return err
	}
	q.Leads, q.Term, q.Master = false, task.Term{}, submit.Answer{}
	return q.collectMaster(ctx, s, client)
}

func (q *Queue) collectWorkers(ctx context.Context, s *coordinator.Session, client *submit.Client) error {
	workers, err := client.Workers(ctx)
	if err != nil {
		return err
	}
	answers, err := client.AskWorkers(ctx)
	if err != nil {
		return err
	}
	for _, w := range workers {
		one := Worker{Worker: w}
		answer, asked := answers[w.Instance]
		if !asked { // the worker has left since it was listed
			one.Alive = false
		}
		one.Answer = answer
		if w.Drained {
			stat, _, err := s.Exists(ctx, task.AssignmentsPath(w.Instance))
			if err != nil {
				return err
			}
			one.DrainedSince = stat.Mtime
		}
		q.Workers = append(q.Workers, one)
	}
	return nil
}

func (q *Queue) collectQueueSettings(ctx context.Context, s *coordinator.Session, client *submit.Client) error {
	queues, _, err := client.Queues(ctx)
	if err != nil {
		return err
	}
	for _, state := range queues {
		// Read the settings again, so that they match their modification time.
		data, stat, err := s.Get(ctx, task.QueuePath(state.Name))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		state.Queue = task.ParseQueue(data)
		q.Queues = append(q.Queues, QueueState{state, stat.Mtime})
	}
	pause, isPaused, err := s.Exists(ctx, restorepause.Path)
	if err != nil {
		return err
	}
	if isPaused {
		q.restoredAt = pause.Ctime
	}
	q.Schedules, err = client.Schedules(ctx)
	return err
}

func (q *Queue) collectTasks(ctx context.Context, _ *coordinator.Session, client *submit.Client) error {
	recent, err := client.Tasks(ctx, submit.Query{Limit: recentTasks, NoControl: true, Brief: true})
	if err != nil {
		return err
	}
	q.Recent = recent.Tasks
	waiting, err := client.Tasks(ctx, submit.Query{Limit: waitingTasks, NoControl: true, Brief: true, States: []string{submit.StateWaiting}})
	if err != nil {
		return err
	}
	q.waiting = waiting.Tasks
	return nil
}

// collectStuck finds the tasks that no worker can run. It examines the newest waiting tasks, which needs no master,
// and the master's unserved tasks, which may be much older.
func (q *Queue) collectStuck(ctx context.Context, client *submit.Client) error {
	type queueAndHandler [2]string
	reported := make(map[queueAndHandler]bool)
	examine := func(first task.ID, count int) error {
		o, err := client.Outlook(ctx, first)
		if errors.Is(err, submit.ErrNoTask) {
			return nil
		}
		if err != nil {
			return err
		}
		o.Workers = append(o.Workers, q.futureWorkers(o.Task.Spec.Nodes, time.Now())...)
		for _, r := range o.Reasons(time.Now()) {
			if r.Obstacle == submit.NotMet || r.Obstacle == submit.NotServed {
				q.Stuck = append(q.Stuck, Stuck{First: first, Others: count - 1, Why: r.Text})
				reported[queueAndHandler{o.Task.Spec.QueueName(), o.Task.Spec.Handler}] = true
				break
			}
		}
		return nil
	}
	for _, group := range groupByRequirements(q.waiting) {
		if err := examine(group[0], len(group)); err != nil {
			return err
		}
	}
	for _, u := range q.unserved[:min(len(q.unserved), maxTaskGroups)] {
		if reported[queueAndHandler{u.Queue, u.Handler}] {
			continue
		}
		if err := examine(u.First, u.Count); err != nil {
			return err
		}
	}
	return nil
}

// groupByRequirements groups tasks that can run on the same workers, oldest first within each
// group. It returns at most maxTaskGroups groups, preferring those with the newest tasks.
func groupByRequirements(newestFirst []submit.Task) (groups [][]task.ID) {
	at := make(map[string]int)
	for _, t := range newestFirst {
		kind := t.Spec.QueueName() + "\n" + t.Spec.Demand().Key() + "\n" + strings.Join(t.Spec.Requires, " ")
		// Workers can be restricted to owners, and temporary workers to the time that they have left.
		kind += fmt.Sprintln("", t.Spec.Owner, t.Spec.Timeout, t.Spec.Nodes)
		i, known := at[kind]
		if !known && len(groups) == maxTaskGroups {
			continue
		}
		if !known {
			i = len(groups)
			at[kind], groups = i, append(groups, nil)
		}
		groups[i] = append(groups[i], t.ID)
	}
	for _, ids := range groups {
		slices.Reverse(ids)
	}
	return groups
}

// probeTimeout limits each anonymous probe of a server.
const probeTimeout = 2 * time.Second

// probe determines whether the server is local, whether it accepts anonymous clients, and when its
// certificate expires. It connects to s.At.
func (s *Server) probe(ctx context.Context, encrypted bool) {
	s.Encrypted = encrypted
	if s.Err != nil {
		s.diagnose(ctx)
		return
	}
	s.Here = isLocalAddr(s.At.Addr())
	s.Open = !s.Here || !s.At.Addr().IsLoopback()
	if s.Here {
		s.Open = s.Open || machine.ListensEverywhere(s.At)
		s.Process = machine.Listener(s.At)
	}
	s.Strangers = !encrypted || answersAnonymous(ctx, s.At.String(), false) || answersAnonymous(ctx, s.At.String(), true)
	if encrypted {
		if cert := certificateOf(ctx, s.At.String()); cert != nil {
			s.Issued, s.Expires = cert.NotBefore, cert.NotAfter
		}
	}
}

// diagnose replaces s.Err with [ErrNoTLS] or [ErrWantsTLS] if the server is unavailable because of
// a TLS mismatch.
func (s *Server) diagnose(ctx context.Context) {
	if !s.At.IsValid() {
		return
	}
	if s.Encrypted {
		if answersAnonymous(ctx, s.At.String(), false) {
			s.Err = ErrNoTLS
		}
	} else if certificateOf(ctx, s.At.String()) != nil {
		s.Err = ErrWantsTLS
	}
}

// isLocalAddr reports whether ip belongs to this machine.
func isLocalAddr(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	own, _ := net.InterfaceAddrs()
	for _, a := range own {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr() == ip {
			return true
		}
	}
	return false
}

// SpeaksTLS reports whether the server at addr ("host:port") uses TLS, even if it would reject this
// client. It blocks for at most two seconds.
func SpeaksTLS(ctx context.Context, addr string) bool { return certificateOf(ctx, addr) != nil }

// dialAnonymous connects without a client certificate and does not verify the server's certificate.
// Callers must not send anything confidential.
func dialAnonymous(ctx context.Context, addr string, encrypted bool) (net.Conn, error) {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	end, _ := ctx.Deadline()
	_ = nc.SetDeadline(end)
	if !encrypted {
		return nc, nil
	}
	secure := tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return secure, nil
}

// certificateOf returns the certificate of the server at addr, or nil if the TLS handshake fails.
func certificateOf(ctx context.Context, addr string) *x509.Certificate {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	nc, err := dialAnonymous(ctx, addr, true)
	if err != nil {
		return nil
	}
	defer nc.Close()
	return nc.(*tls.Conn).ConnectionState().PeerCertificates[0] // a server always presents a certificate
}

// answersAnonymous reports whether the server responds to the four-letter command "srvr" from a
// client without credentials. Any text response counts, including a refusal to run the command.
func answersAnonymous(ctx context.Context, addr string, encrypted bool) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	nc, err := dialAnonymous(ctx, addr, encrypted)
	if err != nil {
		return false
	}
	defer nc.Close()
	// The newline is needed: a TLS server would wait for the fifth byte of a record header.
	if _, err := io.WriteString(nc, "srvr\n"); err != nil {
		return false
	}
	first := make([]byte, 1)
	_, err = io.ReadFull(nc, first)
	return err == nil && ' ' <= first[0] && first[0] <= '~' // a TLS alert starts with an unprintable byte
}
