package step

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// AgentVariable is the environment variable that selects the agent role.
const AgentVariable = "MW_STEP_AGENT"

const (
	handshakeTimeout = 30 * time.Second
	attachTimeout    = time.Minute // for the submitter of an interactive task to connect
	closeTimeout     = 30 * time.Second

	exitFailure = 125
)

// IsAgent reports whether this process must call [RunAgent].
func IsAgent() bool { return os.Getenv(AgentVariable) != "" }

// RunAgent runs steps for the launcher in the job's [AgentConfig], and returns an exit code. SIGTERM
// is forwarded to the ranks, and the agent exits after them.
func RunAgent() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	_ = os.Unsetenv(AgentVariable)
	code, err := runAgent(ctx)
	if err != nil {
		fmt.Fprintln(os.Stderr, "mw:", err)
		return exitFailure
	}
	return code
}

func runAgent(ctx context.Context) (code int, err error) {
	job, err := ReadJob()
	if err != nil {
		return 0, err
	}
	if config := os.Getenv(guestVariable); config != "" {
		return 0, runGuest(ctx, job, config)
	}
	if job.Agent == nil {
		return 0, errors.New("the job has no agent on this node")
	}
	a, err := listen(job)
	if err != nil {
		return 0, err
	}
	if err := a.announce(); err != nil {
		return 0, err
	}
	if len(a.cfg.Command) > 0 {
		return a.serveTerminal(ctx)
	}
	a.serveSteps(ctx)
	return 0, nil
}

type agent struct {
	cfg      *AgentConfig
	bin      string // see Job.Bin
	key      PrivateKey
	tls      *tls.Config
	listener net.Listener
}

func listen(job *Job) (a *agent, err error) {
	cfg := job.Agent
	a = &agent{cfg: cfg, bin: job.Bin, key: NewKey()}
	if a.tls, err = a.key.tlsConfig(cfg.LauncherKey); err != nil {
		return nil, err
	}
	a.listener, err = socket.ListenInRange(net.JoinHostPort(cfg.ListenIP, "0"), cfg.Ports)
	return a, err
}

// endpoint returns the agent's addresses. Loopback comes last, because it suits only local launchers.
func (a *agent) endpoint() Endpoint {
	bound := a.listener.Addr().(*net.TCPAddr)
	ips := []net.IP{bound.IP}
	if bound.IP.IsUnspecified() {
		ips = nil
		interfaces, _ := net.InterfaceAddrs()
		for _, addr := range interfaces {
			if network, ok := addr.(*net.IPNet); ok && network.IP.IsGlobalUnicast() && len(ips) < maxAddrs-1 {
				ips = append(ips, network.IP)
			}
		}
		ips = append(ips, net.IPv4(127, 0, 0, 1))
	}
	e := Endpoint{Key: a.key.Public(), LostAfter: a.cfg.LostAfter}
	for _, ip := range ips {
		e.Addrs = append(e.Addrs, net.JoinHostPort(ip.String(), strconv.Itoa(bound.Port)))
	}
	return e
}

// maxAddrs is the largest number of addresses in an [Endpoint].
const maxAddrs = 8

func (a *agent) announce() error {
	out := os.Stdout
	if a.cfg.Announce != "" {
		fifo, err := os.OpenFile(a.cfg.Announce, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		defer fifo.Close()
		out = fifo
	}
	return json.NewEncoder(out).Encode(a.endpoint())
}

// ParseEndpoint parses the line that an agent announces.
func ParseEndpoint(line []byte) (e Endpoint, err error) {
	if json.Unmarshal(line, &e) != nil || e.Key == "" || len(e.Addrs) == 0 || len(e.Addrs) > maxAddrs {
		return e, fmt.Errorf("%.80q is not the address of an agent", line)
	}
	return e, nil
}

// An incoming is a connection whose launcher has been authenticated.
type incoming struct {
	conn   net.Conn
	stream *stream
	req    Request
}

// accept delivers authenticated connections until ctx is done.
func (a *agent) accept(ctx context.Context) <-chan incoming {
	accepted := make(chan incoming)
	context.AfterFunc(ctx, func() { _ = a.listener.Close() })
	go func() {
		for ctx.Err() == nil {
			raw, err := a.listener.Accept()
			if err != nil {
				time.Sleep(10 * time.Millisecond) // The process may be out of file descriptors.
				continue
			}
			if tcp, ok := raw.(*net.TCPConn); ok && len(a.cfg.Command) == 0 {
				_ = tcp.SetKeepAlive(false) // see Endpoint.Supervised
			} else if ok {
				_ = tcp.SetKeepAliveConfig(keepAliveFor(a.cfg.LostAfter)) // After a failure, the defaults apply.
			}
			go func() {
				in := incoming{conn: tls.Server(raw, a.tls)}
				in.stream = newStream(in.conn)
				_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
				var err error
				if in.req, err = readRequest(in.stream); err == nil && raw.SetDeadline(time.Time{}) == nil {
					select {
					case accepted <- in:
						return
					case <-ctx.Done():
					}
				}
				_ = raw.Close()
			}()
		}
	}()
	return accepted
}

// run runs the connection's request. It lets the launcher close the connection first, because closing
// a socket with unread input would discard output that is still in transit.
func (in *incoming) run(ctx context.Context) (code int) {
	defer in.conn.Close()
	code, hungUp := runRanks(in.stream, &in.req, ctx.Done())
	select {
	case <-hungUp:
	case <-time.After(closeTimeout):
	}
	return code
}

func (a *agent) serveSteps(ctx context.Context) {
	var steps sync.WaitGroup
	defer steps.Wait()
	for accepted := a.accept(ctx); ; {
		select {
		case in := <-accepted:
			in.req.Env = withNodeVariables(in.req.Env, os.Environ(), a.bin)
			steps.Go(func() { in.run(ctx) })
		case <-ctx.Done():
			return
		}
	}
}

// nodeVariables lists the prefixes of the variables whose values differ between the nodes of a task.
// The guard recognizes a task's processes by MW_WORKER and MW_FENCE.
var nodeVariables = []string{
	"MW_WORKER=", "MW_FENCE=", "MW_RESULT=", "MW_REPORT=", "MW_AFTER=", "MW_STEPS=", "MW_SERVERS=", JobVariable + "=",
	"CUDA_VISIBLE_DEVICES=", "ROCR_VISIBLE_DEVICES=", "MW_ATTEMPT_SETTINGS=", "MW_SERVERS_IMPLIED=", "MW_SERVERS_UIDS=",
}

// withNodeVariables adapts the launcher's environment to the node that has the second environment.
func withNodeVariables(launcher, node []string, bin string) []string {
	env := slices.Clone(launcher)
	for _, entry := range node {
		if slices.ContainsFunc(nodeVariables, func(prefix string) bool { return strings.HasPrefix(entry, prefix) }) {
			env = append(env, entry)
		}
	}
	if path := Getenv(env, "PATH"); path != "" && !slices.Contains(strings.Split(path, ":"), bin) {
		env = append(env, "PATH="+bin+":"+path)
	}
	return env
}

// serveTerminal runs the configured command for the first launcher. The launcher chooses only the
// terminal and its type.
func (a *agent) serveTerminal(ctx context.Context) (code int, err error) {
	return a.serveOne(ctx, func(req Request) Request {
		env := os.Environ()
		if term := Getenv(req.Env, "TERM"); term != "" {
			env = append(env, "TERM="+term)
		}
		return Request{Argv: a.cfg.Command, Env: env, Ranks: []Rank{{Stdin: true}}, Terminal: req.Terminal, jobWait: a.cfg.JobWait}
	})
}

// serveOne runs the first launcher's request, as changed by the adapt function.
func (a *agent) serveOne(ctx context.Context, adapt func(Request) Request) (code int, err error) {
	waiting, stopWaiting := context.WithTimeout(ctx, attachTimeout)
	defer stopWaiting()
	select {
	case in := <-a.accept(waiting):
		stopWaiting()
		in.req = adapt(in.req)
		return in.run(ctx), nil
	case <-waiting.Done():
		return 0, fmt.Errorf("the task is interactive, but its submitter has not connected to %s", strings.Join(a.endpoint().Addrs, " or "))
	}
}

// serveLocally runs one step on this node, and returns the launcher's end of its connection.
func serveLocally() io.ReadWriteCloser {
	launcher, node := net.Pipe()
	go func() {
		defer node.Close()
		s := newStream(node)
		if req, err := readRequest(s); err == nil {
			runRanks(s, &req, nil)
		}
	}()
	return launcher
}
