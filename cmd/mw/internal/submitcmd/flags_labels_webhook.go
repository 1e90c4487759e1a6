package submitcmd

import (
	"maps"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/record/webhook"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func labelFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "label", KeepSpace: true, Usage: "attach the label `K=V`, for filters such as \"mw ps --label\"; repeatable; to select workers by their labels, use --on"}
}

func webhookFlag(category string) cli.Flag {
	return &cli.StringFlag{Category: category, Name: "webhook", Usage: "post the task's final state to `URL` as signed JSON; see \"mw help webhook\""}
}

// readLabels validates the --label flags and stores them in spec.
func readLabels(c *cli.Context, spec *task.Spec) (err error) {
	if spec.Labels, err = cmdline.ReadPairs(c, "label"); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Labels)) {
		if err := task.CheckLabel(name, spec.Labels[name]); err != nil {
			return cmdline.Usagef(c, "--label: %v", err)
		}
	}
	return nil
}

// readWebhook validates --webhook and stores it in spec.
func readWebhook(c *cli.Context, spec *task.Spec) error {
	if !c.IsSet("webhook") {
		return nil
	}
	spec.Webhook = c.String("webhook")
	if _, err := webhook.HostOf(spec.Webhook); err != nil {
		return cmdline.Usagef(c, "--webhook: %v", err)
	}
	return nil
}
