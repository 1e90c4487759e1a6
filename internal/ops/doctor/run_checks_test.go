package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/autoscale"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// noon is the current time in all tests.
var noon = time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC)

// healthyAnswer returns the status report of a process on a healthy machine.
func healthyAnswer(host string) submit.Answer {
	m := machine.Machine{Host: host, Zone: "UTC", Time: noon, OpenFiles: 20_000, Disk: &machine.Disk{Dir: "/var/lib/mw", Size: 100 << 30, Free: 50 << 30}}
	key := &machine.KeyFile{Path: "/etc/mw/access", Expires: noon.Add(10_000 * time.Hour)}
	return submit.Answer{Report: machine.Report{Machine: m, Key: key, RunAs: "mw", Lang: "C.UTF-8", Watchers: new(1)}, Asked: noon, Took: time.Millisecond}
}

// healthyFacts describes a five-machine cluster without problems. This machine, "a", runs the first
// server.
func healthyFacts() *Facts {
	f := &Facts{Now: noon, Host: "a", Access: true, Keys: []machine.KeyFile{*healthyAnswer("a").Key}, Queue: &Queue{
		hooks: new(records.HookHealth), accountMode: inventory.AccountsShared,
		Voters: 3, Asked: 40 * time.Second, Granted: 40 * time.Second, Leads: true,
		Term: task.Term{Master: "b:1", Version: "1.2.0", Knows: task.Words()}, Master: healthyAnswer("b"),
		Queues: []QueueState{{task.QueueState{Name: "default", Waiting: 3}, noon.Add(-100 * time.Hour)}},
	}}
	for i, addr := range []string{"10.0.0.1:2181", "10.0.0.2:2181", "10.0.0.3:2181"} {
		s := Server{Addr: addr, At: netip.MustParseAddrPort(addr), Mode: "follower", Open: true, Encrypted: true, Expires: noon.Add(10_000 * time.Hour)}
		if i == 0 {
			s.Mode, s.Here, s.Process = "leader", true, new(healthyAnswer("a").Machine)
		}
		f.Servers = append(f.Servers, s)
	}
	for _, host := range []string{"d", "e"} {
		w := Worker{Answer: healthyAnswer(host)}
		w.Instance, w.Name, w.Host, w.Alive, w.Since = host+"-01234567", host, host, true, noon.Add(-time.Hour)
		w.Slots, w.Version, w.Knows = 4, "1.2.0", task.Words()
		w.Offers, w.Enforces = task.Amounts{task.Memory: 1 << 30}, []string{task.Memory}
		w.Answer.Registered = 3600
		f.Queue.Workers = append(f.Queue.Workers, w)
	}
	return f
}

// addHost adds a host of "mw cluster".
func (f *Facts) addHost(agentDown, workerDown bool) {
	r := inventory.Host{Name: "w1", Address: "10.0.0.9", Seen: noon.Add(-5 * time.Minute)}
	f.Queue.hosts = []inventory.HostStatus{{Host: r, AgentDown: agentDown, WorkerDown: workerDown}}
}

func TestHealthyClusterHasNoFindings(t *testing.T) {
	r := Examine(*healthyFacts())
	for _, f := range r.Findings {
		t.Errorf("%+v", f)
	}
	for _, c := range r.Unknown {
		t.Errorf("check %s could not run", c.Name)
	}
}

func TestBlockedEventLoopIsNoFinding(t *testing.T) {
	f := healthyFacts()
	for i := range f.Queue.Workers {
		f.Queue.Workers[i].Blocked, f.Queue.Workers[i].BlockReason = true, "the event loop has been blocked for over 40s"
	}
	if found := Examine(*f).Findings; len(found) > 0 {
		t.Errorf("long computations cause the findings %+v, want none", found)
	}
}

func TestTemporaryHostIsNeverAFinding(t *testing.T) {
	f := healthyFacts()
	f.addHost(true, true)
	f.Queue.hosts[0].Temporary = true
	if found := Examine(*f).Findings; len(found) > 0 {
		t.Errorf("%+v", found)
	}
}

// A problemCase introduces one problem into a healthy cluster, and names the check that must report
// it.
type problemCase struct {
	check string
	apply func(*Facts)
	text  string // regular expression for the finding's text
}

var problemCases = []problemCase{
	{"file", func(f *Facts) { f.AccessErr = errors.New("access: /etc/mw/access is empty") }, "^/etc/mw/access is empty$"},
	{"server", func(f *Facts) { f.Servers[1].Err = syscall.ECONNREFUSED }, `^10.0.0.2:2181 refuses connections`},
	{"leader", func(f *Facts) { f.Servers[0].Mode, f.Queue = "follower", nil }, "the ensemble has no leader"},
	{"leader", func(f *Facts) { f.Servers[0].Mode = "standalone" }, "10.0.0.1:2181 is a standalone server"},
	{"queue", func(f *Facts) { f.Queue, f.QueueErr = nil, submit.ErrNoQueue }, "no queue at the path"},
	{"queue", func(f *Facts) { f.Queue, f.QueueErr = nil, coordinator.ErrNoAuth }, "do not let this machine read"},
	{"queue", func(f *Facts) { f.Queue, f.QueueErr = nil, fmt.Errorf("%w: %w", coordinator.ErrNoServer, io.EOF) }, "do not give this machine a session"},
	{"open", func(f *Facts) { f.Queue.OpenToAll, f.Servers[1].Strangers = true, true }, "anyone who can reach 10.0.0.2:2181 can run commands"},
	{"open", func(f *Facts) { f.Queue.OpenToAll, f.Access = true, true }, "anyone with an access file, even a viewer, can run commands"},
	{"keys", func(f *Facts) { f.Keys[0].Open = true }, "the private key of this machine, /etc/mw/access"},
	{"keys", func(f *Facts) { f.Queue.Workers[0].Answer.Key.Open = true }, "the private key of d-01234567, /etc/mw/access"},
	{"expiry", func(f *Facts) { f.Queue.Master.Key.Expires = noon.Add(80 * time.Hour) }, "the active master, in /etc/mw/access, expires in 3 days"},
	{"expiry", func(f *Facts) { f.Servers[1].Expires = noon.Add(-time.Hour) }, "the certificate of 10.0.0.2:2181 has expired"},
	{"expiry", func(f *Facts) {
		f.Servers[1].Issued, f.Servers[1].Expires = noon.Add(-20*time.Hour), noon.Add(4*time.Hour)
	}, "the certificate of 10.0.0.2:2181 expires in 4 hours"},
	{"run-as", func(f *Facts) { f.Queue.Workers[1].Answer.RunAs = "" }, "commands can read their worker's private key and use it to act as a worker: e-01234567"},
	{"isolation", func(f *Facts) {
		f.Queue.inheritsSharing, f.Queue.tokens = true, []auth.Token{{Name: "ann"}}
	}, "all owners share one Unix account.*: d-01234567, e-01234567$"},
	{"isolation", func(f *Facts) {
		f.Queue.accountMode, f.Queue.tokens = inventory.AccountsUnset, []auth.Token{{Name: "ann"}}
		f.Queue.Workers[1].Knows = slices.DeleteFunc(task.Words(), func(c string) bool { return c == "bound_account" })
		f.Queue.Workers[1].Version = "" // The check "versions" would report the worker too.
	}, "all owners share one Unix account.*: e-01234567$"},
	{"isolation", func(f *Facts) {
		f.Queue.accountMode, f.Queue.Workers[1].Answer.LacksPrivateUmask = inventory.AccountsIsolated, true
	}, "lack the private umask.*: e-01234567$"},
	{"hosts", func(f *Facts) { f.addHost(true, true) }, `the host w1 \(10.0.0.9\) is down: it has been silent for 5 minutes`},
	{"hosts", func(f *Facts) { f.addHost(false, true) }, "w1 .* is down, or its worker is not running"},
	{"hosts", func(f *Facts) { f.addHost(true, false) }, "the agent of the host w1 .* certificates are not renewed"},
	{"master", func(f *Facts) { f.Queue.Leads = false }, "no master is active"},
	{"master", func(f *Facts) { f.Queue.Master.Err = errors.New("silence") }, "at b:1 does not answer from here: silence"},
	{"workers", func(f *Facts) { f.Queue.Workers = nil }, "no worker is registered"},
	{"workers", func(f *Facts) { f.Queue.Workers[0].Drained, f.Queue.Workers[1].Draining = true, true }, "all workers are drained or shutting down"},
	{"disk", func(f *Facts) { f.Queue.Workers[1].Answer.Disk.Free = 200 << 20 }, "the disk of e-01234567 has 200M left: /var/lib/mw"},
	{"disk", func(f *Facts) { f.Servers[0].Process.Disk.Free = 0 }, "the disk of the server at 10.0.0.1:2181 has 0 left"},
	{"encrypted", func(f *Facts) { f.Servers[1].Encrypted = false }, "the connection to 10.0.0.2:2181 is not encrypted"},
	{"names", func(f *Facts) { f.Queue.Workers[1].Name = "d" }, "2 workers are named d, on d and e"},
	{"clocks", func(f *Facts) {
		f.Queue.clockStep = records.ClockStep{From: noon.Add(110 * time.Minute), To: noon.Add(-10 * time.Minute)}
		f.Queue.Workers[0].Since = noon.Add(time.Hour) // registered while the clock was ahead
	}, "the servers' clock stepped back by 2h"},
	{"clocks", func(f *Facts) {
		f.Queue.Recent = []submit.Task{{ID: task.Seq(7).TaskID(), Submitted: noon.Add(2 * time.Hour)}}
	}, "the submit time of task 7 is 2h in the future"},
	{"clocks", func(f *Facts) { f.Queue.Workers[0].Answer.Time = noon.Add(-5 * time.Second) }, "the clock of d is 5s behind the others"},
	{"files", func(f *Facts) { f.Servers[0].Process.OpenFiles = 1024 }, "the server at 10.0.0.1:2181 may open only 1024"},
	{"files", func(f *Facts) { f.Queue.Master.OpenFiles = 256 }, "the active master may open only 256"},
	{"processes", func(f *Facts) { f.Queue.Workers[0].Answer.Processes = 50 }, "only 50 processes and threads, for 4 slots"},
	{"reach", func(f *Facts) { f.Queue.Workers[0].Answer.Err = errors.New("no route") }, "outputs cannot be read: no route"},
	{"reach", func(f *Facts) { f.Queue.Workers[0].Answer.Err = context.DeadlineExceeded }, "outputs cannot be read: the request timed out"},
	{"lasting", func(f *Facts) { f.Servers[0].Process.Disk.Kind = "tmpfs" }, "keeps its data in memory"},
	{"lasting", func(f *Facts) { f.Servers[0].Process.Disk.Kind = "nfs" }, `on a network file system \(nfs\)`},
	{"logs", func(f *Facts) { f.Servers[0].Process.Disk.Logs = 40 }, "the server at 10.0.0.1:2181 does not delete old transaction logs: there are 40"},
	{"open", func(f *Facts) {
		f.Queue.OpenToAll, f.Servers[0].Strangers, f.Servers[0].At = true, true, netip.MustParseAddrPort("127.0.0.1:2181")
	}, "anyone who can reach port 2181 of this machine can run commands"},
	{"members", func(f *Facts) { f.Servers = f.Servers[:1]; f.Servers[0].Mode = "standalone" }, "there is only one server"},
	{"members", func(f *Facts) { f.Servers = f.Servers[:1] }, "only 10.0.0.1:2181 of the 3 servers is configured here"},
	{"members", func(f *Facts) { f.Queue.Voters = 4 }, "4 voting servers tolerate no more failures than 3"},
	{"standby", func(f *Facts) { f.Queue.Master.Watchers = new(int) }, "there is no standby master"},
	{"deaths", func(f *Facts) { f.Queue.Workers[1].Answer.Watchers = new(int) }, "no master has a connection to e-01234567: if it dies, its tasks wait for 40s"},
	{"behind", func(f *Facts) { f.Servers[2].Behind = 1_000_000 }, "10.0.0.3:2181 is 1000000 writes behind"},
	{"slow", func(f *Facts) { f.Servers[1].Latency = 200 * time.Millisecond }, "10.0.0.2:2181 takes 200ms"},
	{"health", func(f *Facts) {
		f.Queue.Workers[1].Health, f.Queue.Workers[1].HealthReason = "quarantined", "failed: no license"
	}, "e-01234567 is quarantined: failed: no license"},
	{"failing", func(f *Facts) {
		for i := range 20 {
			t := submit.Task{State: "done", Worker: "d-01234567", Ended: noon}
			if i%2 == 0 {
				t.State, t.Worker = "failed", "e-01234567"
			}
			f.Queue.Recent = append(f.Queue.Recent, t)
		}
	}, "e-01234567 has failed 10 of its last 10 tasks, while the other workers failed 0 of 10"},
	{"session", func(f *Facts) { f.Queue.Granted = 10 * time.Second }, "to 10s instead of 40s: .* down for 6s"},
	{"versions", func(f *Facts) { f.Queue.Workers[0].Knows = task.Words()[1:] }, "d-01234567 is older than the master"},
	{"versions", func(f *Facts) { f.Queue.Term.Knows = task.Words()[1:] }, `the active master \(1.2.0\) is older than this mw`},
	{"versions", func(f *Facts) { f.Queue.Term.Knows = append(task.Words(), "teleport") }, "the mw on this machine is older than"},
	{"memory", func(f *Facts) {
		f.Queue.Recent = []submit.Task{{ID: "task-0000000042", Spec: task.Spec{Needs: task.Amounts{task.Memory: 1}}}}
		f.Queue.Workers[0].Enforces = nil
	}, "d-01234567 is not enforcing memory limits: tasks with --mem, such as task 42,"},
	{"alike", func(f *Facts) { f.Queue.Workers[0].Answer.Zone = "Europe/Berlin" }, "different time zones: Europe/Berlin on d-01234567; UTC on e-01234567"},
	{"alike", func(f *Facts) { f.Queue.Workers[0].Answer.Lang = "C" }, "different LANG settings"},
	{"counter", func(f *Facts) { f.Queue.counter = counterFacts{1 << 30, f.Now} }, "the task counter is at 1073741824; after 1063741824 more tasks"},
	{"needs", func(f *Facts) { f.Queue.Stuck = []Stuck{{"task-0000000042", 2, "no worker has gpus"}} }, "task 42 and 2 more like it cannot start: no worker has gpus"},
	{"memory-budget", func(f *Facts) { f.Queue.Backlog = limits.MemoryUsage{Used: 100 << 20, Budget: 128 << 20}.Entries() }, "nearly full: 100 MiB of 128 MiB"},
	{"backlog", func(f *Facts) {
		f.Queue.Backlog = []limits.BacklogEntry{{Scope: limits.Scope{Kind: limits.KindCluster}, Limit: limits.BacklogUsage{Tasks: limits.DefaultBacklogTasks}, Used: limits.BacklogUsage{Tasks: 854_000}}}
	}, "the cluster has a large backlog: it has 854000 of at most 2000000 waiting tasks"},
	{"hooks", func(f *Facts) {
		f.Queue.hooks.Blocked = []records.BlockedHook{{Task: "7", Count: 1, Queue: "gpu", Cause: records.HookNoWorker}}
	}, "hook 7 has not started: no worker of queue gpu"},
	{"hooks", func(f *Facts) {
		f.Queue.Recent = []submit.Task{{ID: "task-0000000007", State: "dead", Ended: noon, Spec: task.Spec{HookOf: "task-0000000006"}}}
	}, "hook 7 did not succeed: its state is dead"},
	{"order-keys", func(f *Facts) {
		f.Queue.orderKeys = records.OrderReport{Blocked: 9, Oldest: []records.OrderBlocker{{Task: "7", Waiting: 2}}}
	}, "task 7 failed and blocks its order key"},
	{"store", storeProblem(blobstore.ProblemOutage), "title: detail"},
	{"uploads", storeProblem(blobstore.ProblemUploads), "title: detail"},
	{"space", storeProblem(blobstore.ProblemSpace), "title: detail"},
	{"failover", storeProblem(blobstore.ProblemFailover), "title: detail"},
	{"garbage", storeProblem(blobstore.ProblemCollection), "title: detail"},
	{"pools", func(f *Facts) { f.Queue.pools = []autoscale.Status{{Pool: "gpu"}} }, "pool gpu has died"},
	{"pools", func(f *Facts) { f.Queue.pools = []autoscale.Status{{Active: true, Error: "no sbatch"}} }, "workers: no sbatch"},
	{"history", func(f *Facts) {
		f.Queue.droppedFailures = f.Queue.droppedFailures.With("task-0000000007", f.Now)
	}, "deleted early: 1 so far, most recently task-0000000007"},
	{"webhooks", func(f *Facts) { f.Queue.undelivered = []webhooks.Status{{Error: "status 500"}} }, "not delivered: status 500"},
	{"journals", func(f *Facts) { f.Queue.shortages = []durable.Shortage{{Task: "task-0000000007", Usage: "900"}} }, "task 7 has 900"},
	{"messages", func(f *Facts) {
		f.Queue.unread = []durable.Unread{{Task: "task-0000000007", Status: task.StatusDone, Messages: 2}}
	}, "task 7 ended as done with unread messages: 2"},
	{"secrets", func(f *Facts) { f.Queue.missingSecrets = []secretUse{{"task 7", "", "DB"}} }, "task 7 needs the secret DB"},
	{"expiry", func(f *Facts) { f.Queue.Master.APICertificate = &machine.KeyFile{Expires: noon} }, "HTTP API.* has expired"},
	{"expiry", func(f *Facts) { f.ca = &machine.KeyFile{Expires: noon} }, "the CA of this machine.* has expired"},
	{"expiry", func(f *Facts) { f.Queue.Workers[0].Answer.Certificate = &machine.KeyFile{Expires: noon} }, "the certificate of d-01234567"},
	{"versions", func(f *Facts) {
		f.Queue.masters = []masterProcess{{"a", "1.2.0-dev"}, {"b", "1.10.0"}, {"c", ""}, {"d", "v1.1.0"}}
	}, `the standby d \(v1.1.0\) is older`},
	{"tokens", func(f *Facts) {
		f.Queue.tokens = []auth.Token{{Name: "ci", Role: auth.User, Created: noon.AddDate(0, 0, -350), Expires: noon.AddDate(0, 0, 7)}}
	}, "the user token ci expires in 7 days"},
	{"sso", func(f *Facts) { f.Queue.providerProblem = errors.New("connection refused") }, "people cannot sign in: connection refused"},
	{"paused", func(f *Facts) { f.Queue.restoredAt = f.Now.Add(-time.Hour) }, "the cluster has been paused by a restore"},
	{"paused", func(f *Facts) { f.Queue.Queues[0].Paused = true }, "queue default has been paused for 4 days, and 3 tasks are waiting"},
	{"drained", func(f *Facts) {
		f.Queue.Workers[0].Drained, f.Queue.Workers[0].DrainedSince = true, noon.Add(-30*time.Hour)
	}, "drained for 30 hours"},
	{"schedules", func(f *Facts) {
		f.Queue.Schedules = []submit.Schedule{{Name: "nightly", Err: errors.New("no such zone")}}
	}, "nightly cannot submit tasks: no such zone"},
}

func storeProblem(kind string) func(*Facts) {
	return func(f *Facts) {
		f.Queue.store.Problems = []blobstore.StoreProblem{{Kind: kind, Title: "title", Detail: "detail", Remedy: "remedy"}}
	}
}

func TestNoFalseAlarms(t *testing.T) {
	for name, apply := range map[string]func(*Queue){
		"a remote worker": func(q *Queue) {
			w := &q.Workers[0]
			w.Knows, w.Enforces, w.Answer = []string{records.LeaseRemote}, nil, submit.Answer{Err: errors.New("no address")}
			q.Recent = []submit.Task{{Spec: task.Spec{Needs: task.Amounts{task.Memory: 1}}}}
		},
		"a pool that has scaled to zero": func(q *Queue) { q.Workers, q.pools = nil, []autoscale.Status{{Active: true}} },
		"permanent and short-lived tokens": func(q *Queue) {
			q.tokens = []auth.Token{{Created: noon}, {Created: noon.Add(-time.Hour), Expires: noon}}
		},
		"a faulty handler that only one worker has": func(q *Queue) {
			q.Recent = slices.Repeat([]submit.Task{
				{Worker: q.Workers[0].Instance, State: "failed", Ended: noon, Spec: task.Spec{Handler: "resize"}},
				{Worker: q.Workers[1].Instance, State: "done", Ended: noon},
			}, 10)
		},
	} {
		f := healthyFacts()
		if apply(f.Queue); len(Examine(*f).Findings) > 0 {
			t.Errorf("%s: found %+v", name, Examine(*f).Findings)
		}
	}
}

func TestEveryProblemIsReported(t *testing.T) {
	for _, m := range problemCases {
		f := healthyFacts()
		m.apply(f)
		found := Examine(*f).Findings
		text := regexp.MustCompile(m.text)
		if !slices.ContainsFunc(found, func(f Finding) bool { return f.Check == m.check && text.MatchString(f.Text) && f.Do != "" }) {
			t.Errorf("%s, %q: found %+v", m.check, m.text, found)
		}
		for _, one := range found {
			if one.Check != m.check && !slices.Contains([]string{"queue", "leader"}, m.check) {
				t.Errorf("%s, %q: unexpected finding %+v", m.check, m.text, one)
			}
		}
	}
}

func TestEveryCheckHasTestCase(t *testing.T) {
	for _, c := range Checks() {
		if !slices.ContainsFunc(problemCases, func(m problemCase) bool { return m.check == c.Name }) {
			t.Errorf("no test case triggers the check %q", c.Name)
		}
	}
}

// An outage is listed before a forgotten setting.
func TestFindingsAreOrderedByUrgency(t *testing.T) {
	f := healthyFacts()
	f.Queue.Queues[0].Paused, f.Queue.Leads = true, false
	found := Examine(*f).Findings
	if len(found) != 2 || found[0].Check != "master" || found[1].Check != "paused" {
		t.Errorf("%+v", found)
	}
}

// If no server is available, the report has the server's problem and no other findings.
func TestNoServerAnswers(t *testing.T) {
	f := Facts{Now: noon, Servers: []Server{{Addr: "zk1:2181", Err: ErrWantsTLS}}}
	r := Examine(f)
	if len(r.Findings) != 1 || r.Findings[0].Text != "zk1:2181 accepts only TLS connections" || len(r.Good) != 1 {
		t.Errorf("%+v", r)
	}
}

// A one-day certificate is presumably renewed daily, so a fresh one is not reported.
func TestFreshShortLivedCertificateIsNotReported(t *testing.T) {
	f := healthyFacts()
	f.Servers[1].Issued, f.Servers[1].Expires = noon.Add(-time.Hour), noon.Add(23*time.Hour)
	if found := Examine(*f).Findings; len(found) > 0 {
		t.Errorf("%+v", found)
	}
}

var update = flag.Bool("update", false, "regenerate the manual's table of checks")

func TestChecksPage(t *testing.T) {
	const name, marker = "../../../docs/reference/doctor-checks.md", "go test ./internal/ops/doctor -run ChecksPage -update -->\n"
	page, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	head, _, found := strings.Cut(string(page), marker)
	if !found {
		t.Fatalf("%s has no line that ends with %s", name, marker)
	}
	want := head + marker + "\n| Check | Passes if |\n|---|---|\n"
	flagName := regexp.MustCompile(`--[a-z-]+`)
	for _, c := range Checks() {
		want += fmt.Sprintf("| `%s` | %s |\n", c.Name, flagName.ReplaceAllString(c.Text, "`$0`"))
	}
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is out of date: run go test ./internal/ops/doctor -run ChecksPage -update", name)
	}
}

func TestExplainServerError(t *testing.T) {
	for _, row := range []struct {
		err  error
		want string
	}{
		{&net.DNSError{IsNotFound: true}, "is an unknown host name"},
		{&net.DNSError{Err: "server misbehaving"}, "cannot be looked up: server misbehaving"},
		{&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, "refuses connections"},
		{&net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH}, "there is no route to it"},
		{context.DeadlineExceeded, "does not answer"},
		{x509.CertificateInvalidError{Reason: x509.Expired}, "has a certificate that has expired"},
		{x509.HostnameError{Certificate: new(x509.Certificate)}, "has a certificate for a different host name"},
		{x509.UnknownAuthorityError{}, "has a certificate from an authority"},
		{tls.RecordHeaderError{}, "does not use TLS"},
		{errors.New("zk1: it is no ZooKeeper"), "is not serving: zk1: it is no ZooKeeper"},
	} {
		if text, do := explainServerError(fmt.Errorf("connect: %w", row.err)); !strings.Contains(text, row.want) || do == "" {
			t.Errorf("%v: %q, want %q; do %q", row.err, text, row.want, do)
		}
	}
}
