package clustercmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// SecretCommand returns the "mw secret" command.
func SecretCommand() *cli.Command {
	shared := func(usage string) cli.Flag {
		return &cli.BoolFlag{Name: "shared", Usage: usage + "; with a token, this requires the admin role", DefaultText: "private with a token, otherwise shared"}
	}
	return &cli.Command{
		Name:      "secret",
		Usage:     "manage passwords and API keys for tasks",
		UsageText: "mw secret [ls]\n   mw secret set [--file FILE] [--shared] NAME\n   mw secret rm [--shared] NAME",
		Description: `A task that is submitted with --secret NAME gets the secret's value in the
environment variable NAME. The task's spec holds only the name. Workers replace
the value with *** in output, progress and errors, but not in files. A result
that contains the value fails the task. If a file or pipe receives masked
stdout, mw exits with 125.

A secret that you set with a token is private: only the tasks that you submit
with a token can use it. Any other secret is shared: every task can use it.
With access files, only workers and masters can read values from ZooKeeper.

Examples:
   mw secret set DB_PASSWORD                 prompt for the value
   mw secret set --file key.pem DEPLOY_KEY
   mw submit --secret PGPASSWORD=DB_PASSWORD 'psql -f report.sql'
   mw secret rm DB_PASSWORD`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list the secrets, without their values", UsageText: "mw secret ls [flags]",
				Description: "This is the same as \"mw secret\" without a subcommand. See \"mw help secret\".",
				Flags: append([]cli.Flag{
					&cli.BoolFlag{Name: "all", Usage: "include every owner's private secrets; with a token, this requires the admin role"},
				}, cmdline.GlobalFlags()...),
				Action: connect.ListAction(printSecrets),
			},
			{
				Name: "set", Usage: "create or replace a secret", UsageText: "mw secret set [flags] NAME",
				Description: `Reads the value from --file or stdin, or prompts for it on a terminal. The value
must be text of 4 bytes to 32 KiB. The line ending of a one-line value is
removed. Running attempts keep the previous value. See "mw help secret".`,
				Flags: append([]cli.Flag{
					&cli.StringFlag{Name: "file", Usage: "read the value from `FILE`", DefaultText: "stdin"},
					shared("let every task use the secret"),
				}, cmdline.GlobalFlags()...),
				Action: setSecret,
			},
			{
				Name: "rm", Usage: "remove a secret", UsageText: "mw secret rm [flags] NAME",
				Description: "Tasks that need the secret and start later fail. See \"mw help secret\".",
				Flags:       append([]cli.Flag{shared("remove the shared secret")}, cmdline.GlobalFlags()...),
				Action:      removeSecret,
			},
		},
		Action: connect.ListAction(printSecrets),
	}
}

// secretName returns the command's only argument. Its errors quote no argument, which may be a value.
func secretName(c *cli.Context) (string, error) {
	name := c.Args().First()
	switch {
	case c.NArg() == 0:
		return "", cmdline.Usagef(c, "missing secret name")
	case c.Command.Name == "set" && (c.NArg() > 1 || strings.Contains(name, "=")):
		return "", cmdline.Usagef(c, "a value cannot be an argument, because other users can see arguments; pass it on stdin or with --file")
	case c.NArg() > 1:
		return "", cmdline.Usagef(c, "%s takes one secret name", c.Command.Name)
	}
	if err := secret.CheckName(name); err != nil {
		return "", cmdline.Usagef(c, "%v", err)
	}
	return name, nil
}

func setSecret(c *cli.Context) error {
	name, err := secretName(c)
	if err != nil {
		return err
	}
	data, err := readSecretValue(c, name)
	if err != nil {
		return err
	}
	value := strings.TrimPrefix(string(data), "\ufeff") // Windows editors add a byte order mark.
	if line, ok := strings.CutSuffix(value, "\n"); ok && !strings.Contains(line, "\n") {
		value = strings.TrimSuffix(line, "\r")
	}
	if err := secret.CheckValue(value); err != nil {
		return cmdline.Usagef(c, "secret %s: %v", name, err)
	}
	return connect.WithClient(c, func(client ops.Queue) error {
		if err := client.SetSecret(c.Context, name, value, c.Bool("shared")); err != nil {
			return err
		}
		// An access file means that the cluster can have other users.
		if _, file, _ := connect.AccessFile(c); file != nil && connect.Token(c.Context).Name == "" && !c.Bool("shared") {
			console.Notef(`warning: every user's tasks can read %s, because you have no token; `+
				`pass --shared to confirm that, or remove the secret and set it after "mw login"`, name)
		}
		return nil
	})
}

// readSecretValue reads --file, stdin or the terminal. It stops when the command is interrupted.
func readSecretValue(c *cli.Context, name string) ([]byte, error) {
	in := os.Stdin
	if path := c.String("file"); path != "" && path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, cmdline.Usagef(c, "--file: %v", err)
		}
		defer f.Close()
		in = f
	}
	read := func() ([]byte, error) {
		return io.ReadAll(io.LimitReader(in, secret.MaxValue+int64(len("\ufeff\r\n"))+1))
	}
	if fd := int(in.Fd()); term.IsTerminal(fd) {
		state, err := term.MakeRaw(fd)
		if err != nil {
			return nil, err
		}
		defer fmt.Fprintln(os.Stderr)
		defer func() { _ = term.Restore(fd, state) }()
		fmt.Fprintf(os.Stderr, "Value of %s: ", name)
		read = func() ([]byte, error) { return readHiddenLine(in) }
	}
	return interrupt.Await(c.Context, read)
}

// readHiddenLine reads a line from a terminal in raw mode. Unlike term.ReadPassword, it does not
// truncate at 4,095 bytes, and does not silently accept the first line of pasted text.
func readHiddenLine(in io.Reader) (line []byte, err error) {
	const ctrlC, ctrlD, ctrlU, backspace, del = 3, 4, 21, 8, 127
	buf := make([]byte, 4096)
	for {
		n, err := in.Read(buf)
		if err != nil {
			return nil, fmt.Errorf("read the value: %w", err)
		}
		for i, key := range buf[:n] {
			switch key {
			case '\r', '\n', ctrlD:
				if len(bytes.TrimSpace(buf[i+1:n])) > 0 {
					return nil, errors.New("the prompt accepts one line; use --file for a value with several lines")
				}
				return line, nil
			case ctrlC:
				return nil, errors.New("interrupted; the secret was not set")
			case ctrlU:
				line = nil
			case backspace, del:
				_, size := utf8.DecodeLastRune(line)
				line = line[:len(line)-size]
			default:
				line = append(line, key)
			}
		}
	}
}

func removeSecret(c *cli.Context) error {
	name, err := secretName(c)
	if err != nil {
		return err
	}
	return connect.WithClient(c, func(client ops.Queue) error {
		return client.RemoveSecret(c.Context, name, c.Bool("shared"))
	})
}

func printSecrets(c *cli.Context, client ops.Queue) error {
	list := client.Secrets
	if c.Bool("all") {
		list = client.AllSecrets
	}
	secrets, err := list(c.Context)
	if err != nil {
		return err
	}
	return cmdline.Listing[submit.Secret]{
		Rows:   secrets,
		Header: []string{"NAME", "OWNER", "UPDATED"},
		Cells: func(s submit.Secret) []string {
			updated := "?"
			if !s.Updated.IsZero() {
				updated = s.Updated.Local().Format(time.DateTime)
			}
			return []string{s.Name, cmp.Or(s.Owner, "(shared)"), updated}
		},
		ID: func(s submit.Secret) string { return s.Name },
	}.Print(c)
}
