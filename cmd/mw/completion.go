package main

import (
	"io"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/completion"
	"github.com/urfave/cli/v2"
)

func completionCommand() *cli.Command {
	return &cli.Command{
		Name:      "completion",
		Usage:     "print a shell completion script",
		UsageText: "mw completion bash|zsh|fish",
		Description: `The packages and "make install" already install the completion scripts.
Otherwise, add one of these lines to your shell's start-up file.

Examples:
   source <(mw completion bash)      in ~/.bashrc
   source <(mw completion zsh)       in ~/.zshrc, after compinit
   mw completion fish | source       in ~/.config/fish/config.fish`,
		Action: func(c *cli.Context) error {
			write := map[string]func([]completion.Command) string{"bash": completion.Bash, "zsh": completion.Zsh, "fish": completion.Fish}[c.Args().First()]
			if write == nil || c.NArg() != 1 {
				return cmdline.Usagef(c, "completion takes the name of a shell: bash, zsh or fish")
			}
			_, err := io.WriteString(c.App.Writer, write(completion.Commands(newApp())))
			return err
		},
	}
}
