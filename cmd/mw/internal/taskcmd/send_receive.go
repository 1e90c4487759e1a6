package taskcmd

import (
	"errors"
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/urfave/cli/v2"
)

// SendCommand returns the "mw send" command.
func SendCommand() *cli.Command {
	return &cli.Command{
		Name:      "send",
		Usage:     "send a message to a task",
		UsageText: "mw send [flags] ID TOPIC [VALUE | -]",
		Description: `The message is stored until the task receives it. Messages on one topic arrive
in order. With -, the value is read from stdin. mw's libraries decode the value
as JSON. ID is 42, key=K, or a workflow's step such as 42/load.

Examples:
   mw send 42 approval yes
   mw send --key event-17 key=order-9 payment '{"cents":500}'`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "key", Usage: "send nothing if the task and topic already have a message with this idempotency `KEY`"},
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			if c.NArg() < 2 || c.NArg() > 3 {
				return cmdline.Usagef(c, "send needs a task ID, a topic and at most one value")
			}
			id, err := parseTaskArg(c, c.Args().First())
			if err != nil {
				return err
			}
			m := durable.Message{Topic: c.Args().Get(1), Key: c.String("key"), Value: []byte(c.Args().Get(2))}
			if err := journal.CheckName(m.Topic); err != nil {
				return cmdline.Usagef(c, "%v", err)
			}
			if c.IsSet("key") && m.Key == "" {
				return cmdline.Usagef(c, "--key is empty")
			}
			if err := fieldsize.Check(&fieldsize.Message{Key: m.Key}); err != nil {
				return cmdline.AsUsage(c, err)
			}
			if string(m.Value) == "-" {
				if m.Value, err = interrupt.ReadAll(c.Context, os.Stdin, journal.MaxValue+1); err != nil {
					return err
				}
			}
			return connect.WithClient(c, func(client ops.Queue) error {
				if id, err = resolveTaskArg(c, client, id); err != nil {
					return err
				}
				return client.Send(c.Context, id, m)
			})
		},
	}
}

// ReceiveCommand returns the "mw receive" command.
func ReceiveCommand() *cli.Command {
	return &cli.Command{
		Name:      "receive",
		Usage:     "wait for a message inside a task, without occupying a slot",
		UsageText: "mw receive [--timeout DURATION] TOPIC",
		Description: `Consumes and prints the oldest message on the topic. If there is no message,
the task is suspended as with "mw sleep". The exit code is 124 after a timeout.
When the script starts again, it gets the same message or the same timeout.

Examples:
   answer=$(mw receive --timeout 3d approval) || answer=no`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "timeout", Usage: "wait at most `DURATION`; with 0, do not wait", DefaultText: "no limit"},
		},
		OnUsageError: failTaskOnUsageError,
		Action: func(c *cli.Context) error {
			var seconds *float64
			var misuse error
			if c.NArg() != 1 {
				misuse = errors.New("receive needs one topic")
			} else if c.IsSet("timeout") {
				seconds, misuse = parseWait(c.String("timeout"))
			}
			return awaitEntry(c, misuse, seconds)
		},
	}
}
