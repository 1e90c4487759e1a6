package hostcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/urfave/cli/v2"
)

// removalCheckTimeout bounds the check whether a stopped host was removed. The cluster may need this
// host for its quorum, so the host starts even without an answer.
const removalCheckTimeout = 3 * time.Second

func joinCommand(parseWorker WorkerParser) *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "add this host to a cluster, as a server or a worker",
		UsageText: "mw cluster join [flags] TOKEN [-- WORKER-FLAGS…]",
		Description: `Verifies the cluster against the CA hash in the join token, receives this host's
credentials, and starts its processes. The token determines the role: a server
runs a server, a master and a worker, and a worker runs only a worker.

Flags after -- are passed to "mw worker". Repeating the command completes an
interrupted join, or applies the new flags. A host that has joined needs no
token, and follows a moved server with --server. A reinstalled host can join
under its old name. That removes the earlier host of that name, so the command
first prints a warning, and on a terminal asks for confirmation, unless the
earlier host is temporary.

Exits with 77 if the host is refused, and with 69 if no server is available.

Examples:
   sudo mw cluster join --systemd TOKEN
   sudo mw cluster join --systemd --temporary --wait 10m TOKEN
   sudo mw cluster join --token-file worker.token -- --queue gpu --slots 2`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "token-file", Usage: "read the join token from `FILE`"},
			&cli.StringFlag{Name: "role", Usage: "fail unless the token is for the `ROLE` server or worker"},
			&cli.StringFlag{Name: "server", Usage: "contact the server `HOST`", DefaultText: "the servers in the token"},
			&cli.BoolFlag{Name: "temporary", Usage: "let this worker leave the cluster when it shuts down or vanishes, as in an autoscaling group"},
			yesFlag(),
		}, hostFlags()...),
		Action: func(c *cli.Context) error { return joinCluster(c, parseWorker) },
	}
}

func joinCluster(c *cli.Context, parseWorker WorkerParser) error {
	m, err := openMachine(c)
	if err != nil {
		return err
	}
	token, workerFlags, err := readToken(c, m.Joined())
	if err != nil {
		return err
	}
	role := cmp.Or(enroll.Role(c.String("role")), token.Role, m.Role)
	if err := role.Check(); err != nil {
		return cmdline.Usagef(c, "--role: %v", err)
	}
	if err := m.reserve(c); err != nil {
		return err
	}
	defer m.release()
	mustEnroll := !m.Joined()
	switch {
	case m.Joined() && token.ID != "":
		mustEnroll, err = m.checkMembership(c, token)
	case m.Joined() && c.IsSet("server"):
		err = m.followServer(c)
	}
	if err != nil {
		return err
	}
	if err := m.configure(c, role, workerFlags, parseWorker); err != nil {
		return err
	}
	m.noteDroppedSettings()
	if mustEnroll {
		err = m.enroll(c, token)
	} else if err = m.checkNotRevoked(c); err == nil {
		err = m.Save()
	}
	if err != nil {
		return err
	}
	m.linkAccess()
	if m.Systemd {
		return m.startUnits(c, nil)
	}
	// Replace this process, because tasks could read the token from its command line.
	return syscall.Exec(m.program, []string{m.program, "cluster", "run", "--data", m.Dir}, os.Environ())
}

// readToken returns the join token and the remaining arguments. A missing optional token is the zero Token.
func readToken(c *cli.Context, isOptional bool) (token enroll.Token, rest []string, err error) {
	text, path, rest := "", c.String("token-file"), c.Args().Slice()
	switch isArgument := len(rest) > 0 && !strings.HasPrefix(rest[0], "-"); {
	case isArgument && path != "":
		return token, nil, cmdline.Usagef(c, "give a join token or --token-file, not both")
	case isArgument:
		text, rest = rest[0], rest[1:]
	case path != "":
		err := await(c, func() error {
			data, err := os.ReadFile(path)
			if text = string(data); isOptional {
				return nil
			}
			if err == nil && text == "" { // A shell's redirection creates the file before the token exists.
				return fmt.Errorf("%s is empty", path)
			}
			return err
		})
		if err != nil {
			return token, nil, cmdline.Usagef(c, "--token-file: %v", err)
		}
	}
	switch {
	case text == "" && isOptional:
		return token, rest, nil
	case text == "":
		return token, nil, cmdline.Usagef(c, `cluster join needs a join token; create one on a server with "mw cluster token create"`)
	}
	if token, err = enroll.ParseToken(text); err != nil {
		return token, nil, cmdline.Usagef(c, "%v", err)
	}
	if server := c.String("server"); server != "" {
		if access.CheckName(server) != nil {
			return token, nil, cmdline.Usagef(c, "--server: %q is not a host name or IP address without a port", server)
		}
		token.Servers = []string{server}
	}
	return token, rest, nil
}

// checkMembership handles a token on a host that has joined. It rejects another cluster's token, and
// reports whether the host must join again, because of a removal, a restore or a rotation.
func (m *machine) checkMembership(c *cli.Context, token enroll.Token) (mustEnroll bool, err error) {
	err = m.refreshAtStart(c, token)
	isUnknown := errors.Is(err, enroll.ErrUnknown)
	switch {
	case isUnknown && m.Role == enroll.Worker:
		console.Notef("the cluster has no record of this host; joining again")
		return true, nil // The host keeps its credentials until it has new ones.
	case !isUnknown && !errors.Is(err, enroll.ErrRemoved):
	case m.lock == nil:
		return false, cmdline.WithHint(errors.New("this host is running, but is not part of the cluster"), stopHint)
	default:
		console.Notef("this host is not part of the cluster; joining again, and moving any server data aside")
		return true, m.Leave()
	}
	file, err := access.Read(m.Path(host.AccessFile))
	if err == nil && token.CAHash != m.TokenCA && !slices.Contains(enroll.CAHashes(file), token.CAHash) {
		return false, cmdline.Usagef(c, "this host has joined a cluster with another CA than the token's; to join again, move %s away", m.Dir)
	}
	return false, err
}

// refreshAtStart renews the host's credentials. A temporary host applies --wait, because it may need its token to
// return, and its agent does not have the token.
func (m *machine) refreshAtStart(c *cli.Context, token enroll.Token) (err error) {
	if !m.Temporary || c.Duration("wait") <= 0 {
		ctx, cancel := context.WithTimeout(c.Context, removalCheckTimeout)
		defer cancel()
		_, err = m.Refresh(ctx, joinAddresses(token)...)
		return err
	}
	_ = await(c, func() error { // The last try has set err.
		_, err = m.Refresh(c.Context, joinAddresses(token)...) // One silent server would use up removalCheckTimeout.
		if errors.Is(err, enroll.ErrUnreachable) {
			return err
		}
		return nil
	})
	return err
}

const stopHint = `stop it with "systemctl stop 'mw-*'", or with Ctrl-C if it runs in the foreground, and repeat the command`

// followServer fetches the current list of servers from --server, for a host whose known servers have moved.
func (m *machine) followServer(c *cli.Context) error {
	server := c.String("server")
	if access.CheckName(server) != nil {
		return cmdline.Usagef(c, "--server: %q is not a host name or IP address without a port", server)
	}
	_, err := m.Refresh(c.Context, net.JoinHostPort(server, enroll.JoinPort))
	if errors.Is(err, enroll.ErrUnreachable) { // The cluster may need this host for its quorum.
		console.Notef("warning: the list of servers was not updated: %v", err)
		return nil
	}
	return err
}

func joinAddresses(token enroll.Token) (addresses []string) {
	for _, server := range token.Servers {
		addresses = append(addresses, net.JoinHostPort(server, enroll.JoinPort))
	}
	return addresses
}

// enroll exchanges the token for the host's credentials.
func (m *machine) enroll(c *cli.Context, token enroll.Token) error {
	q := enroll.JoinRequest{Name: m.Name, Role: m.Role, Address: c.String("address"), Secret: m.Secret, Temporary: m.Temporary, KeepsOthers: true}
	if m.Role == enroll.Server && token.Role == enroll.Server {
		if err := await(c, func() error { return host.CheckPorts(c.Context, q.Address) }); err != nil {
			return err
		}
	}
	m.TokenCA, m.First = token.CAHash, false
	if err := m.Save(); err != nil { // The stored secret identifies a repeated request.
		return err
	}
	var g enroll.Grant
	join := func() (err error) {
		g, err = enroll.Join(c.Context, token, joinAddresses(token), q)
		return err
	}
	err := await(c, join)
	if earlier, ok := errors.AsType[enroll.NameInUse](err); ok {
		if err := confirmLosses(c, []string{earlier.Error()}); err != nil {
			return err
		}
		q.KeepsOthers = false
		err = await(c, join)
	}
	if _, isNameBusy := errors.AsType[enroll.NameBusy](err); isNameBusy && c.Duration("wait") == 0 {
		return &cmdline.Failure{Err: err, Code: cmdline.ExitDenied, Hint: "if that host has vanished, add --wait 2m to wait until its session expires"}
	}
	if _, isRefusal := errors.AsType[enroll.Refusal](err); isRefusal {
		return &cmdline.Failure{Err: err, Code: cmdline.ExitDenied}
	}
	if err != nil {
		return &cmdline.Failure{
			Err: err, Code: cmdline.ExitNoServer,
			Hint: "open port " + enroll.JoinPort + ", or name a running server with --server HOST; it is safe to repeat the command",
		}
	}
	if g.WorkerToken != "" {
		console.Notef("to add a worker, use this command instead of the earlier one, because its token also lists this server:")
		fmt.Fprintln(os.Stderr, joinCommandLine(c), g.WorkerToken) // Scripts expect only the final message on stdout.
		g.WorkerToken = ""
	}
	return m.Accept(g)
}
