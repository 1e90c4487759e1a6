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
		Description: `Lists the members of an ensemble, of mw or of Apache ZooKeeper, and the version
of the list. STATE is leader, follower or observer, or a dash for a member that
does not answer; stderr says why.

add, remove and promote change the members while the service goes on. A server's
access file permits it. Without access files they need the super user's password
in --auth, and servers with a superDigest and reconfigEnabled=true. More than
half of the new members must run.

To add a server, start it with --join, itself and any one member. With an access
file that lists it, "mw server --join" is enough:
   mw server --id 4 --member 4=zk4:2888,1=zk1:2888 --join
   mw server members add --auth super:secret '4=zk4:2888:3888;2181'
It gets the data, then its vote. A removed member serves its clients until it is
stopped; stop it before another server gets its number.

Exit codes: 64 there can be no such members; 75 it is not known whether they
have changed; 77 not permitted; 125 refused, and nothing has changed.

Examples:
   mw server members
   mw server members add --auth super:secret '5=zk5:2888:3888:observer;2181'
   mw server members promote --auth super:secret 5
   mw server members remove --auth super:secret 1`,
		Flags: append(membersFlags(), cmdline.OutputFlag()),
		Subcommands: []*cli.Command{
			{
				Name: "list", Usage: "list the members", UsageText: "mw server members list [flags]",
				Description: "Is \"mw server members\" without a command. See \"mw help server members\".",
				Flags:       append(membersFlags(), cmdline.OutputFlag()),
				Action:      listMembers,
			},
			membersChange("add", "'N=HOST:PORT:PORT[:observer];CLIENTPORT'", "add members, or change the address of some", addMembers),
			membersChange("remove", "N", "remove members", removeMembers),
			membersChange("promote", "N", "give observers a vote", promoteMembers),
		},
		Action: listMembers,
	}
}

func listMembers(c *cli.Context) error {
	if err := cmdline.NoArguments(c); err != nil {
		return err
	}
	return withMembers(c, nil)
}

func membersFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "auth", Usage: "log in as `USER:PASSWORD` (scheme digest)"},
	}, cmdline.ServiceFlags()...)
}

// membersChange is the command of one kind of change; plan makes the request of
// the arguments and of what there is.
func membersChange(name, argument, usage string, plan func(c *cli.Context, now membership) (*wire.ReconfigRequest, error)) *cli.Command {
	return &cli.Command{
		Description: "Then lists the members. See \"mw help server members\".",
		Name:        name, Usage: usage, UsageText: fmt.Sprintf("mw server members %s [flags] %s…", name, argument),
		Flags: append(membersFlags(), cmdline.OutputFlag()),
		Action: func(c *cli.Context) error {
			if args := cmdline.FlagsFirst(c); args != nil {
				return c.Command.Run(c.Lineage()[1], args...)
			}
			if !c.Args().Present() {
				return cmdline.Usagef(c, "%s takes at least one %s", name, argument)
			}
			return withMembers(c, func(now membership) (*wire.ReconfigRequest, error) { return plan(c, now) })
		},
	}
}

func addMembers(c *cli.Context, now membership) (*wire.ReconfigRequest, error) {
	var joining []string
	for _, text := range c.Args().Slice() {
		m, err := zoocfg.ParseMember(text)
		if err != nil {
			return nil, cmdline.Usagef(c, "%q must be N=HOST:PORT:PORT;CLIENTPORT, as 4=zk4:2888:3888;2181, or with :observer before the ;", text)
		}
		if m.ClientPort == 0 || m.Addresses[0].ElectionPort == 0 {
			return nil, cmdline.Usagef(c, "%q must name three ports, as 4=zk4:2888:3888;2181: for data, for elections and for clients", text)
		}
		if owner, addr, shared := now.owns(m); shared {
			return nil, cmdline.Usagef(c, "%q: %s is member %d's: each has its own address", text, addr, owner)
		}
		joining = append(joining, "server."+text)
	}
	return &wire.ReconfigRequest{JoiningServers: []byte(strings.Join(joining, ",")), CurConfigID: -1}, nil
}

func removeMembers(c *cli.Context, now membership) (*wire.ReconfigRequest, error) {
	leaving, err := now.named(c)
	if err != nil {
		return nil, err
	}
	left := 0
	for _, one := range now.Members {
		if one.Role != "observer" && !slices.Contains(leaving, one) {
			left++
		}
	}
	if left == 0 {
		return nil, cmdline.Usagef(c, "none of those left would have a vote")
	}
	return &wire.ReconfigRequest{LeavingServers: []byte(strings.Join(c.Args().Slice(), ",")), CurConfigID: -1}, nil
}

func promoteMembers(c *cli.Context, now membership) (*wire.ReconfigRequest, error) {
	members, err := now.named(c)
	if err != nil {
		return nil, err
	}
	var joining []string
	for _, m := range members {
		if m.Role != "observer" {
			return nil, cmdline.Usagef(c, "member %d has a vote already", m.Number)
		}
		joining = append(joining, fmt.Sprintf("server.%d=%s", m.Number, strings.Replace(m.spec, ":observer", ":participant", 1)))
	}
	return &wire.ReconfigRequest{JoiningServers: []byte(strings.Join(joining, ",")), CurConfigID: now.version}, nil
}

// changeTime is how long a change of the members may take: a new one is given all
// of the state first.
const changeTime = 5 * time.Minute

// configPath is where the members are, outside any chroot.
const configPath = "/zookeeper/config"

// silence is what is asked for as the session timeout while members change. Servers
// grant what they have at most.
const silence = time.Minute

// A membersPlan makes the request for a change of what there is.
type membersPlan func(now membership) (*wire.ReconfigRequest, error)

// withMembers reads the members, makes the change that plan says, if any, and
// shows what they are then.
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
	ctx, cancel := context.WithTimeoutCause(c.Context, changeTime, errors.New("the members have not changed for a long time: the servers' logs say what is waited for"))
	defer cancel()
	data, _, err := cl.Get(ctx, configPath, false)
	if err != nil {
		return fmt.Errorf("%s: %w", configPath, err)
	}
	now, err := parseMembership(string(data))
	if err != nil {
		return err
	}
	if plan != nil {
		if now, err = now.change(ctx, c, cfg, cl, plan); err != nil {
			return err
		}
	}
	notes := now.askStates(c.Context, cfg)
	if err := now.print(c); err != nil {
		return err
	}
	for _, text := range notes {
		console.Notef("%s", text)
	}
	return nil
}

// change makes the change that plan says and returns what the members are then. A
// server answers nothing else on the connection of a change meanwhile: it has one of
// its own, to the server that cl has found, which may be silent for long.
func (m membership) change(ctx context.Context, c *cli.Context, cfg client.Config, cl *client.Client, plan membersPlan) (membership, error) {
	if len(m.Members) == 0 {
		return m, &cmdline.Failure{
			Err:  errors.New("the server stands alone: it has no members to change"),
			Code: cmdline.ExitFailed, Hint: "start it with --id N --member N=HOST:PORT, then others can be added: \"mw help server members\" shows how",
		}
	}
	q, err := plan(m)
	if err != nil {
		return m, err
	}
	cfg.Servers, cfg.SessionTimeout = []string{cl.Session().Server}, max(cfg.SessionTimeout, silence)
	changing, err := dialMembers(c, cfg)
	if err != nil {
		return m, err
	}
	defer changing.Close()
	data, _, err := changing.Reconfig(ctx, *q)
	if err != nil {
		return m, notChanged(c, err)
	}
	return parseMembership(string(data))
}

// authUser is what --auth says, behind the subcommand or before it.
func authUser(c *cli.Context) string {
	for _, c := range c.Lineage() {
		if c.IsSet("auth") {
			return c.String("auth")
		}
	}
	return ""
}

// dialMembers connects as the user that the flags name.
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

// outcomeUnknown reports whether a change that failed may have been made all the
// same: what was sent was not answered, or by a server that could not tell.
func outcomeUnknown(err error) bool {
	if answer, ok := errors.AsType[*client.Error](err); ok {
		return answer.Code == wire.ConnectionLoss || answer.Code == wire.OperationTimeout || answer.Code == wire.SessionExpired
	}
	return errors.Is(err, client.ErrConnectionLost) || errors.Is(err, client.ErrNotFinished) ||
		errors.Is(err, client.ErrSessionExpired) || errors.Is(err, client.ErrClosed)
}

// notChanged says why, and what to do.
func notChanged(c *cli.Context, err error) error {
	if outcomeUnknown(err) {
		return &cmdline.Failure{
			Err:  fmt.Errorf("it is not known whether the members have changed: %w", err),
			Code: cmdline.ExitUnknown, Hint: `"mw server members" shows what they are; the same command may be given again`,
		}
	}
	failed := fmt.Errorf("members are as they were: %w", err)
	switch client.CodeOf(err) {
	case wire.NoAuth:
		hint := "do it with a server's access file, or say who may with --auth super:PASSWORD; the servers need its superDigest"
		if user, _, _ := strings.Cut(authUser(c), ":"); user != "" {
			hint = fmt.Sprintf("%s with that password may not do it: the servers' superDigest, or the ACL of %s, says who may", user, configPath)
		}
		return &cmdline.Failure{Err: failed, Code: cmdline.ExitDenied, Hint: hint}
	case wire.ReconfigDisabled:
		return cmdline.WithHint(failed, "start the servers with --set reconfigEnabled=true")
	case wire.Unimplemented:
		return cmdline.WithHint(failed, "the server stands alone, or is of a kind that cannot change its members")
	case wire.NewConfigNoQuorum:
		return cmdline.WithHint(failed, "more than half of those there will be must run and reach the leader, and each new one that is there get the data in time")
	case wire.ReconfigInProgress:
		return cmdline.WithHint(failed, "another change is under way: try again when it is done")
	case wire.BadArguments:
		const votes = "two or more must have a vote, or one if all servers have standaloneEnabled=false"
		hint := "no address may be given twice, to one member or to two, and " + votes
		if c.Command.Name == "remove" {
			hint = "\"mw server standalone\" lets the last one serve alone; in an ensemble " + votes
		}
		return &cmdline.Failure{Err: failed, Code: cmdline.ExitUsage, Hint: hint}
	case wire.BadVersion:
		return cmdline.WithHint(failed, "somebody else has changed them meanwhile: look, and try again")
	}
	return failed
}
