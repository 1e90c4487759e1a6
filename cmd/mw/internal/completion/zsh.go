package completion

import (
	"fmt"
	"strings"
)

// Zsh has a function for each command, which hands the rest of the line to that of its subcommand.
func Zsh(commands []Command) string {
	var b strings.Builder
	b.WriteString(`#compdef mw
# Completes the command lines of mw in zsh; made by "mw completion zsh".

# _mw_next goes on with the function of the command that the rest of the line begins with.
_mw_next() {
	local next=$1_${words[1]}
	(( $+functions[$next] )) && $next
}
`)
	for _, c := range commands {
		name := zshFunction(c.path)
		if len(c.commands) > 0 {
			fmt.Fprintf(&b, "\n%s_commands() {\n\tlocal -a commands=(\n", name)
			for _, sub := range c.commands {
				fmt.Fprintf(&b, "\t\t%s\n", shellQuote(sub.Name+":"+sub.Usage))
			}
			b.WriteString("\t)\n\t_describe command commands\n}\n")
		}
		fmt.Fprintf(&b, "\n%s() {\n\t_arguments -S", name)
		for _, spec := range append(zshFlags(c.flags), zshArguments(c, name)...) {
			b.WriteString(" \\\n\t\t" + shellQuote(spec))
		}
		b.WriteString("\n}\n")
	}
	b.WriteString(`
# Called by the completion system, which found this file, or read by "source".
if [[ $funcstack[1] == _mw ]]; then _mw "$@"; else compdef _mw mw; fi
`)
	return b.String()
}

func zshFunction(path string) string {
	return strings.ReplaceAll(strings.TrimSpace("_mw "+path), " ", "_")
}

func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

var zshEscape = strings.NewReplacer(`\`, `\\`, ":", `\:`, "[", `\[`, "]", `\]`)

func zshFlags(flags []typedFlag) (specs []string) {
	for _, f := range flags {
		before := "(" + strings.Join(f.names, " ") + ")"
		if f.repeats {
			before = "*"
		}
		for _, name := range f.names {
			value := ""
			if f.value != "" {
				value = ":" + zshEscape.Replace(f.value) + ":" + zshValue(f)
				if name += "="; len(f.names) > 0 && !strings.HasPrefix(name, "--") {
					name = strings.TrimSuffix(name, "=") + "+"
				}
			}
			specs = append(specs, before+name+"["+zshEscape.Replace(f.usage)+"]"+value)
		}
	}
	return specs
}

func zshValue(f typedFlag) string {
	switch {
	case f.value == "FILE":
		return "_files"
	case f.value == "DIR":
		return "_files -/"
	case f.words != nil:
		return "(" + strings.Join(f.words, " ") + ")"
	}
	return " " // shows what it is called
}

func zshArguments(c Command, name string) (specs []string) {
	switch {
	case len(c.commands) > 0:
		return []string{"1:command:" + name + "_commands", "*::argument: _mw_next " + name}
	case c.Program:
		for range c.Before {
			specs = append(specs, ":argument: ")
		}
		return append(specs, "(-):program:_command_names -e", "*::argument:_normal")
	case c.Files:
		return []string{"*:file:_files"}
	case c.Words != nil:
		return []string{"1:word:(" + strings.Join(c.Words, " ") + ")"}
	}
	return nil
}
