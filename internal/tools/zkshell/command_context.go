package zkshell

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// An invocation is one execution of a command: its parsed arguments, the client and the output
// streams. Its request methods validate the path and return errors with zkCli's wording.
type invocation struct {
	cmd command
	parsed
	c        *client.Client
	out, err io.Writer
	cfg      Config

	// timeout limits each request, so that a disconnected shell returns to the prompt.
	timeout time.Duration
}

// newInvocation parses words according to the syntax of cmd.
func newInvocation(cmd command, words []string, c *client.Client, cfg Config, out, errs io.Writer) (*invocation, error) {
	inv := &invocation{cmd: cmd, c: c, cfg: cfg, out: out, err: errs}
	inv.timeout = max(10*time.Second, 2*c.Session().Timeout)
	inv.args = words
	if cmd.raw {
		return inv, nil
	}
	var err error
	if inv.parsed, err = cmd.opts.parse(words); err != nil {
		return nil, err
	}
	if inv.has("?") {
		io.WriteString(inv.out, cmd.opts.help(cmd.name+" [options] path"))
	}
	late := cmd.name == "ls" // zkCli's "ls" checks the argument count only after it has handled the deprecated syntax
	if !late && len(inv.args) < cmd.minArgs {
		return nil, cmd.usageError()
	}
	if err := inv.applyDeprecatedSyntax(words); err != nil {
		return nil, err
	}
	if late && len(inv.args) < cmd.minArgs {
		return nil, cmd.usageError()
	}
	return inv, nil
}

// applyDeprecatedSyntax handles an extra argument after the path as zkCli does. It prints a
// deprecation warning and treats the argument as the -w option. For the "delete" command, the
// argument is a version and is ignored.
func (inv *invocation) applyDeprecatedSyntax(words []string) error {
	if inv.cmd.deprecatedUsage == "" || len(inv.args) <= 2 {
		return nil
	}
	name := inv.cmd.name
	fmt.Fprintf(inv.err, "'%s %s' has been deprecated. Please use '%s %s' instead.\n", name, inv.cmd.deprecatedUsage, name, strings.TrimSuffix(currentSyntax(name), " "))
	if name == "delete" {
		return nil
	}
	words = append([]string(nil), words...)
	words[2] = "-w"
	var err error
	inv.parsed, err = inv.cmd.opts.parse(words)
	if err == nil && len(inv.args) < 2 {
		err = inv.cmd.usageError()
	}
	return err
}

// currentSyntax returns the syntax that a command's deprecation warning recommends.
func currentSyntax(name string) string {
	if name == "ls" {
		return "[-w] path"
	}
	c, _ := findCommand(name)
	return c.usage
}

// request validates path and calls the do function with the request timeout. It converts that
// function's error to a keeperError.
func (inv *invocation) request(ctx context.Context, path string, do func(context.Context) error) error {
	if err := checkPath(path); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, inv.timeout)
	defer cancel()
	return toKeeperError(do(ctx), path)
}

func (inv *invocation) get(ctx context.Context, path string, watch bool) (data []byte, s wire.Stat, err error) {
	err = inv.request(ctx, path, func(ctx context.Context) (err error) {
		data, s, err = inv.c.Get(ctx, path, watch)
		return err
	})
	return data, s, err
}

func (inv *invocation) set(ctx context.Context, path string, data []byte, version int32) (s wire.Stat, err error) {
	err = inv.request(ctx, path, func(ctx context.Context) (err error) {
		s, err = inv.c.Set(ctx, path, data, version)
		return err
	})
	return s, err
}

func (inv *invocation) exists(ctx context.Context, path string, watch bool) (s wire.Stat, err error) {
	err = inv.request(ctx, path, func(ctx context.Context) (err error) {
		s, err = inv.c.Exists(ctx, path, watch)
		return err
	})
	return s, err
}

func (inv *invocation) children(ctx context.Context, path string, watch bool) (names []string, s wire.Stat, err error) {
	err = inv.request(ctx, path, func(ctx context.Context) (err error) {
		names, s, err = inv.c.Children(ctx, path, watch)
		return err
	})
	return names, s, err
}

func (inv *invocation) delete(ctx context.Context, path string, version int32) error {
	return inv.request(ctx, path, func(ctx context.Context) error { return inv.c.Delete(ctx, path, version) })
}

// createOpen creates a persistent znode with the open ACL.
func (inv *invocation) createOpen(ctx context.Context, path string, data []byte) error {
	return inv.request(ctx, path, func(ctx context.Context) error {
		_, err := inv.c.Create(ctx, path, data, wire.FlagPersistent, client.OpenACL)
		return err
	})
}

// printStatIfRequested prints s in zkCli's format if the command has the option -s.
func (inv *invocation) printStatIfRequested(s wire.Stat) {
	if inv.has("s") {
		io.WriteString(inv.out, formatStat(s, inv.cfg.Location))
	}
}
