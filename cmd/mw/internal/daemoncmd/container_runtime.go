package daemoncmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/launch/container"
	"github.com/urfave/cli/v2"
)

func containerRuntimeFlag() cli.Flag {
	return &cli.StringFlag{Name: "container-runtime", Value: container.Auto, Usage: "run tasks that have an --image with `RUNTIME`: auto, podman, apptainer, docker or none"}
}

// readContainerRuntime returns --container-runtime, or a usage error if that runtime is not usable.
func readContainerRuntime(c *cli.Context, guard []string) (string, error) {
	choice := c.String("container-runtime")
	if _, err := container.Find(choice, guard, c.String("run-as") != "" || c.Bool("run-as-owner"), ""); err != nil {
		return "", cmdline.Usagef(c, "--container-runtime: %v", err)
	}
	return choice, nil
}
