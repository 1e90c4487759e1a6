package servercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func serverMembersCommand() *cli.Command {
	return &cli.Command{
		Name:      "members",
		Usage:     "list and change the members of an ensemble",
		UsageText: "mw server members [list]\n   mw server members add|remove|promote [flags] MEMBER…",
		Description: `Lists the members of an mw or Apache ZooKeeper ensemble, and the version of the
member list. STATE is leader, follower or observer. A dash means that the member
did not respond; the reason is printed to stderr.

add, remove and promote change the members without downtime. They require a
server's access file. Without access files, pass the super user's password with
--auth; the servers need superDigest and reconfigEnabled=true. A majority of the
new member list must be running.

To add a server, start it with --join, and pass the new server and one running
member to --member. If the new server is listed in its own access file,
"mw server --join" is enough. Then add the server to the ensemble:
   mw server --id 4 --member 4=zk4:2888,1=zk1:2888 --join
   mw server members add --auth super:secret '4=zk4:2888:3888;2181'
The new server first catches up and then becomes a voter. A removed member keeps
serving its clients until you stop it. Stop it before you reuse its ID.

Exit codes: 64 invalid member list; 75 outcome unknown; 77 not permitted; 125
rejected, and nothing changed.

Examples:
   mw server members
   mw server members add --auth super:secret '5=zk5:2888:3888:observer;2181'
   mw server members promote --auth super:secret 5
   mw server members remove --auth super:secret 1`,
		Flags: append(membersFlags(), cmdline.OutputFlag()),
		Subcommands: []*cli.Command{
			{
				Name: "list", Usage: "list the members", UsageText: "mw server members list [flags]",
				Description: "Same as \"mw server members\". See \"mw help server members\".",
				Flags:       append(membersFlags(), cmdline.OutputFlag()),
				Action:      cmdline.WithoutArguments(listMembers),
			},
			membersChange("add", "'N=HOST:PORT:PORT[:observer];CLIENTPORT'", "add members, or change their addresses", addMembers),
			membersChange("remove", "N", "remove members", removeMembers),
			membersChange("promote", "N", "turn observers into voters", promoteMembers),
		},
		Action: cmdline.WithoutArguments(listMembers),
	}
}

func listMembers(c *cli.Context) error {
	return withMembers(c, nil)
}

func membersFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "auth", Usage: "authenticate as `USER:PASSWORD` with the digest scheme"},
	}, cmdline.ServiceFlags()...)
}

// membersChange returns the subcommand for one kind of membership change. The plan function builds
// the reconfig request from the arguments and the current members.
func membersChange(name, argument, usage string, plan func(c *cli.Context, current membership) (*wire.ReconfigRequest, error)) *cli.Command {
	return &cli.Command{
		Description: "Prints the new member list. See \"mw help server members\".",
		Name:        name, Usage: usage, UsageText: fmt.Sprintf("mw server members %s [flags] %s…", name, argument),
		Flags: append(membersFlags(), cmdline.OutputFlag()),
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return cmdline.Usagef(c, "%s takes at least one %s", name, argument)
			}
			return withMembers(c, func(current membership) (*wire.ReconfigRequest, error) { return plan(c, current) })
		},
	}
}

func addMembers(c *cli.Context, current membership) (*wire.ReconfigRequest, error) {
	var joining []string
	for _, text := range c.Args().Slice() {
		m, err := zoocfg.ParseMember(text)
		if err != nil {
			return nil, cmdline.Usagef(c, "%q must be N=HOST:PORT:PORT;CLIENTPORT, such as 4=zk4:2888:3888;2181, optionally with :observer before the semicolon", text)
		}
		if m.ClientPort == 0 || m.Addresses[0].ElectionPort == 0 {
			return nil, cmdline.Usagef(c, "%q must have a peer port, an election port and a client port, such as 4=zk4:2888:3888;2181", text)
		}
		if owner, addr, shared := current.addressConflict(m); shared {
			return nil, cmdline.Usagef(c, "%q: %s already belongs to member %d", text, addr, owner)
		}
		joining = append(joining, "server."+text)
	}
	return &wire.ReconfigRequest{JoiningServers: []byte(strings.Join(joining, ",")), CurConfigID: -1}, nil
}

func removeMembers(c *cli.Context, current membership) (*wire.ReconfigRequest, error) {
	leaving, err := current.named(c)
	if err != nil {
		return nil, err
	}
	isRemainingVoter := func(m listedMember) bool { return m.Role != "observer" && !slices.Contains(leaving, m) }
	if !slices.ContainsFunc(current.Members, isRemainingVoter) {
		return nil, cmdline.Usagef(c, "the ensemble would have no voters left")
	}
	return &wire.ReconfigRequest{LeavingServers: []byte(strings.Join(c.Args().Slice(), ",")), CurConfigID: -1}, nil
}

func promoteMembers(c *cli.Context, current membership) (*wire.ReconfigRequest, error) {
	members, err := current.named(c)
	if err != nil {
		return nil, err
	}
	var joining []string
	for _, m := range members {
		if m.Role != "observer" {
			return nil, cmdline.Usagef(c, "member %d is already a voter", m.Number)
		}
		joining = append(joining, fmt.Sprintf("server.%d=%s", m.Number, strings.Replace(m.spec, ":observer", ":participant", 1)))
	}
	return &wire.ReconfigRequest{JoiningServers: []byte(strings.Join(joining, ",")), CurConfigID: current.version}, nil
}

// changeTimeout bounds a membership change, which includes sending the full state to a new member.
const changeTimeout = 5 * time.Minute

// configPath is the znode that lists the members. It is outside any chroot.
const configPath = "/zookeeper/config"

// reconfigSessionTimeout is the session timeout that is requested for a membership change. Servers
// may grant less.
const reconfigSessionTimeout = time.Minute

// A membersPlan builds a reconfig request from the current members.
type membersPlan func(current membership) (*wire.ReconfigRequest, error)

// withMembers reads the member list, makes the change that the plan function returns, and prints
// the resulting list. With a nil plan, it only prints the list.
func withMembers(c *cli.Context, plan membersPlan) error {
	if err := cmdline.CheckOutput(c); err != nil {
		return err
	}
	log, err := cmdline.NewLogger(c, zerolog.WarnLevel)
	if err != nil {
		return err
	}
	_, cfg, err := connect.ZKClientConfig(c, log, "")
	if err != nil {
		return err
	}
	cfg.Chroot = ""
	cl, err := dialMembers(c, cfg)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeoutCause(c.Context, changeTimeout, errors.New("the membership change timed out; the servers' logs show what it is waiting for"))
	defer cancel()
	data, _, err := cl.Get(ctx, configPath, false)
	if err != nil {
		return fmt.Errorf("%s: %w", configPath, err)
	}
	current, err := parseMembership(string(data))
	if err != nil {
		return err
	}
	if plan != nil {
		if current, err = current.change(ctx, c, cfg, cl, plan); err != nil {
			return err
		}
	}
	notes := current.queryStates(c.Context, cfg)
	if err := current.print(c); err != nil {
		return err
	}
	for _, text := range notes {
		console.Notef("%s", text)
	}
	return nil
}

// change makes the membership change that the plan function returns, and returns the new member
// list. While a reconfig request is pending, the server sends no other replies on that connection.
// The request therefore uses a second connection to the same server as cl, with a long session
// timeout.
func (m membership) change(ctx context.Context, c *cli.Context, cfg client.Config, cl *client.Client, plan membersPlan) (membership, error) {
	if len(m.Members) == 0 {
		return m, &cmdline.Failure{
			Err:  errors.New("the server is standalone, so it has no members to change"),
			Code: cmdline.ExitFailed, Hint: "restart it with --id N --member N=HOST:PORT before you add members; see \"mw help server members\"",
		}
	}
	q, err := plan(m)
	if err != nil {
		return m, err
	}
	cfg.Servers, cfg.SessionTimeout = []string{cl.Session().Server}, max(cfg.SessionTimeout, reconfigSessionTimeout)
	changing, err := dialMembers(c, cfg)
	if err != nil {
		return m, err
	}
	defer changing.Close()
	data, _, err := changing.Reconfig(ctx, *q)
	if err != nil {
		return m, reconfigError(c, err)
	}
	return parseMembership(string(data))
}

// authUser returns the value of --auth, which may come before or after the subcommand.
func authUser(c *cli.Context) string {
	for _, c := range c.Lineage() {
		if c.IsSet("auth") {
			return c.String("auth")
		}
	}
	return ""
}

// dialMembers connects and authenticates with --auth, if it is set.
func dialMembers(c *cli.Context, cfg client.Config) (cl *client.Client, err error) {
	if err := connect.WithTimeout(c, func(ctx context.Context) (err error) { cl, err = client.Dial(ctx, cfg); return err }); err != nil {
		return nil, connect.UnreachableError(err)
	}
	if user := authUser(c); user != "" {
		if err := cl.AddAuth(c.Context, "digest", []byte(user)); err != nil {
			return nil, errors.Join(fmt.Errorf("auth: %w", err), cl.Close())
		}
	}
	return cl, nil
}

// outcomeUnknown reports whether a failed change may still have been applied, because the reply was
// lost or the server could not determine the result.
func outcomeUnknown(err error) bool {
	if answer, ok := errors.AsType[*client.Error](err); ok {
		return answer.Code == wire.ConnectionLoss || answer.Code == wire.OperationTimeout || answer.Code == wire.SessionExpired
	}
	return errors.Is(err, client.ErrConnectionLost) || errors.Is(err, client.ErrNotFinished) ||
		errors.Is(err, client.ErrSessionExpired) || errors.Is(err, client.ErrClosed)
}

// reconfigError converts the error of a reconfig request to a message with an exit code and a
// remedy.
func reconfigError(c *cli.Context, err error) error {
	if outcomeUnknown(err) {
		return &cmdline.Failure{
			Err:  fmt.Errorf("the outcome of the membership change is unknown: %w", err),
			Code: cmdline.ExitUnknown, Hint: `check with "mw server members"; it is safe to repeat the command`,
		}
	}
	failed := fmt.Errorf("the members were not changed: %w", err)
	switch client.CodeOf(err) {
	case wire.NoAuth:
		hint := "use a server's access file, or pass --auth super:PASSWORD and configure superDigest on the servers"
		if user, _, _ := strings.Cut(authUser(c), ":"); user != "" {
			hint = fmt.Sprintf("%s is not authorized with this password; check the servers' superDigest and the ACL of %s", user, configPath)
		}
		return &cmdline.Failure{Err: failed, Code: cmdline.ExitDenied, Hint: hint}
	case wire.ReconfigDisabled:
		return cmdline.WithHint(failed, "start the servers with --set reconfigEnabled=true")
	case wire.Unimplemented:
		return cmdline.WithHint(failed, "the server is standalone or does not support reconfiguration")
	case wire.NewConfigNoQuorum:
		return cmdline.WithHint(failed, "a majority of the new member list must be running and connected to the leader, and each running new member must catch up in time")
	case wire.ReconfigInProgress:
		return cmdline.WithHint(failed, "another change is in progress; try again when it has finished")
	case wire.BadArguments:
		const votes = "at least two members must be voters, or one if all servers have standaloneEnabled=false"
		hint := "every address must be unique, and " + votes
		if c.Command.Name == "remove" {
			hint = "use \"mw server standalone\" for the last member; in an ensemble, " + votes
		}
		return &cmdline.Failure{Err: failed, Code: cmdline.ExitUsage, Hint: hint}
	case wire.BadVersion:
		return cmdline.WithHint(failed, "the member list was changed concurrently; check it and try again")
	}
	return failed
}
