package completion

import (
	"fmt"
	"strings"
)

func Fish(commands []Command) string {
	var valued, known, programs, b strings.Builder
	for _, c := range commands {
		if c.path != "" {
			known.WriteString(" " + fishQuote(c.path))
		}
		if c.Program && c.Before == 0 {
			programs.WriteString(" " + fishQuote(c.path))
		}
		fmt.Fprintf(&valued, "        case %s\n            string split ' ' -- %s\n", fishQuote(c.path), fishQuote(strings.Join(fishValued(c.flags), " ")))

		at := "complete -c mw -n " + fishQuote("__mw_at "+fishQuote(c.path))
		for _, sub := range c.commands {
			fmt.Fprintf(&b, "%s -a %s -d %s\n", at, sub.Name, fishQuote(sub.Usage))
		}
		for _, f := range c.flags {
			b.WriteString(at + fishFlag(f) + "\n")
		}
		switch {
		case c.Program && c.Before == 0:
			fmt.Fprintf(&b, "%s -a '(__mw_program)'\n", at)
		case c.Files:
			fmt.Fprintf(&b, "%s -F\n", at)
		case c.Words != nil:
			fmt.Fprintf(&b, "%s -a %s\n", at, fishQuote(strings.Join(c.Words, " ")))
		}
	}
	return fmt.Sprintf(fishEngine, valued.String(), known.String(), programs.String()) + b.String()
}

func fishQuote(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(text) + "'"
}

// fishValued are the names of the flags that take a value.
func fishValued(flags []typedFlag) (names []string) {
	for _, f := range flags {
		if f.value != "" {
			names = append(names, f.names...)
		}
	}
	return names
}

func fishFlag(f typedFlag) (options string) {
	for _, name := range f.names {
		if long, ok := strings.CutPrefix(name, "--"); ok {
			options += " -l " + long
		} else {
			options += " -s " + name[1:]
		}
	}
	switch {
	case f.value == "FILE":
		options += " -r -F"
	case f.value == "DIR":
		options += " -x -a '(__fish_complete_directories)'"
	case f.words != nil:
		options += " -x -a " + fishQuote(strings.Join(f.words, " "))
	case f.value != "":
		options += " -x"
	}
	return options + " -d " + fishQuote(f.usage)
}

const fishEngine = `# Completes the command lines of mw in fish; made by "mw completion fish".

# __mw_valued prints the flags of "mw $argv" that take a value.
function __mw_valued
    switch "$argv"
%s    end
end

# __mw_line prints the command that the line is about, and after it the words of the program that the
# command runs, if these have begun.
function __mw_line
    set -l words (commandline -opc)
    set -e words[1]
    set -l path
    while set -q words[1]
        set -l word $words[1]
        switch $word
            case --
                set -e words[1]
                echo "$path"
                string join \n -- -- $words
                return
            case '-*'
                contains -- $word (__mw_valued $path)
                and set -e words[1]
            case '*'
                if contains -- (string join ' ' -- $path $word)%s
                    set -a path $word
                else if contains -- "$path"%s
                    echo "$path"
                    string join \n -- -- $words
                    return
                end
        end
        set -e words[1]
    end
    echo "$path"
end

# __mw_at tells whether flags and arguments of "mw $argv" can follow.
function __mw_at
    set -l line (__mw_line)
    test (count $line) = 1 -a "$line[1]" = "$argv"
end

function __mw_in_program
    set -l line (__mw_line)
    test (count $line) -gt 1
end

# __mw_program completes the command line of the program that a command runs.
function __mw_program
    set -l line (__mw_line)
    set -l words (string escape -- $line[3..]) (commandline -ct)
    string match -q -- '-*' $words[1] # a flag of mw
    or complete -C (string join ' ' -- $words)
end

complete -c mw -f
complete -c mw -n __mw_in_program -a '(__mw_program)'
`
