package clustercmd

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// WebhookCommand returns the "mw webhook" command.
func WebhookCommand() *cli.Command {
	return &cli.Command{
		Name:      "webhook",
		Usage:     "allow hosts to receive webhooks, and list deliveries",
		UsageText: "mw webhook [ls]\n   mw webhook allow [--rotate] HOST\n   mw webhook deny HOST\n   mw webhook deliveries [--state STATE]\n   mw webhook retry ID",
		Description: `When a task with --webhook URL finishes, the active master posts its final state
to that URL as signed JSON, in the Standard Webhooks format. Failed requests are
retried for three days. Redirects are not followed.

No host is allowed by default. A HOST without a port permits only HTTPS on port
443. With another port, it permits HTTP and HTTPS on that port. Changing the
list requires an admin token, or the access file of a master or server.

Examples:
   mw webhook allow hooks.example.com        print the host's signing secret
   mw submit --webhook https://hooks.example.com/mw ./backup.sh
   mw webhook deliveries --state failed`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list the allowed hosts", UsageText: "mw webhook ls [flags]",
				Description: `This is the same as "mw webhook" without a subcommand. See "mw help webhook".`,
				Flags:       cmdline.GlobalFlags(),
				Action:      connect.ListAction(printWebhookHosts),
			},
			{
				Name: "allow", Usage: "allow a host, and print its signing secret", UsageText: "mw webhook allow [flags] HOST[:PORT]",
				Description: `Repeating the command prints the same secret. See "mw help webhook".`,
				Flags: append([]cli.Flag{
					&cli.BoolFlag{Name: "rotate", Usage: "replace the secret; messages carry both signatures for 24 hours"},
				}, cmdline.GlobalFlags()...),
				Action: withWebhookHost(allowWebhookHost),
			},
			{
				Name: "deny", Usage: "remove a host from the list", UsageText: "mw webhook deny [flags] HOST[:PORT]",
				Description: "Deletes the host's secret. Its pending deliveries fail at their next attempt.",
				Flags:       cmdline.GlobalFlags(),
				Action: withWebhookHost(func(c *cli.Context, client ops.Queue, host string) error {
					return client.DenyWebhookHost(c.Context, host)
				}),
			},
			{
				Name: "deliveries", Usage: "list recent deliveries and their errors", UsageText: "mw webhook deliveries [flags]",
				Description: "The cluster keeps the newest 1,000 delivered and 1,000 failed records.",
				Flags: append([]cli.Flag{
					&cli.StringFlag{Name: "state", Usage: "list only deliveries in `STATE`: pending, delivered or failed"},
					&cli.IntFlag{Name: "limit", Aliases: []string{"n"}, Value: 50, Usage: "list at most `N` deliveries per state"},
				}, cmdline.GlobalFlags()...),
				Action: connect.ListAction(printDeliveries),
			},
			{
				Name: "retry", Usage: "send a task's pending or failed webhook again", UsageText: "mw webhook retry [flags] ID",
				Description: "The message keeps its webhook-id, and gets a full set of retries. This requires\nthe token of the task's owner, or an administrator's credentials.",
				Flags:       cmdline.GlobalFlags(),
				Action:      retryWebhook,
			},
		},
		Action: connect.ListAction(printWebhookHosts),
	}
}

// withWebhookHost returns an action that passes the command's only argument, a host, to a function.
func withWebhookHost(action func(*cli.Context, ops.Queue, string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() != 1 {
			return cmdline.Usagef(c, "%s takes one host, such as hooks.example.com", c.Command.Name)
		}
		host, err := records.ParseWebhookHost(c.Args().First())
		if ofURL, invalid := records.WebhookHostOf(c.Args().First()); invalid == nil {
			return cmdline.Usagef(c, "%s takes a host, not a URL; use %s", c.Command.Name, ofURL)
		} else if err != nil {
			return cmdline.Usagef(c, "%v", err)
		}
		return connect.WithClient(c, func(client ops.Queue) error { return action(c, client, host) })
	}
}

func allowWebhookHost(c *cli.Context, client ops.Queue, host string) error {
	secret, err := client.AllowWebhookHost(c.Context, host, c.Bool("rotate"))
	if err == nil {
		_, err = fmt.Fprintln(c.App.Writer, secret)
	}
	return err
}

func retryWebhook(c *cli.Context) error {
	id, err := task.ParseID(c.Args().First())
	if c.NArg() != 1 || err != nil {
		return cmdline.Usagef(c, "retry takes the ID of one whole task, such as 42")
	}
	return connect.WithClient(c, func(client ops.Queue) error { return client.RetryWebhook(c.Context, id) })
}

func printWebhookHosts(c *cli.Context, client ops.Queue) error {
	hosts, err := client.WebhookHosts(c.Context)
	if err != nil {
		return err
	}
	return cmdline.Listing[string]{
		Rows:   hosts,
		Header: []string{"HOST"},
		Cells:  func(host string) []string { return []string{host} },
		ID:     func(host string) string { return host },
		JSON:   func(host string) any { return map[string]string{"host": host} },
	}.Print(c)
}

func printDeliveries(c *cli.Context, client ops.Queue) error {
	all, err := client.WebhookDeliveries(c.Context, webhooks.Query{State: records.DeliveryState(c.String("state")), Limit: c.Int("limit")})
	if err != nil {
		return err
	}
	now := time.Now()
	return cmdline.Listing[webhooks.Status]{
		Rows:   all,
		Header: []string{"TASK", "HOST", "STATE", "ATTEMPTS", "NEXT", "ERROR"},
		Cells: func(s webhooks.Status) []string {
			next := "-"
			if s.Next.After(now) {
				next = "in " + console.FormatUntil(s.Next, now)
			}
			return []string{s.Task, s.Host, string(s.State), strconv.Itoa(s.Attempts), next, cmp.Or(console.Sanitize(s.Error), "-")}
		},
		ID: func(s webhooks.Status) string { return s.Task },
	}.Print(c)
}
