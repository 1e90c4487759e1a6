package completion

import (
	"fmt"
	"strings"
)

// Bash works without the package bash-completion, too, and with the bash 3.2 of macOS.
func Bash(commands []Command) string {
	var b strings.Builder
	b.WriteString(`# Completes the command lines of mw in bash; made by "mw completion bash".

# _mw_of sets what can follow "mw $1". A flag that takes a value ends in "=" and what that can be.
_mw_of() {
	commands='' flags='' arguments=''
	case $1 in
`)
	for _, c := range commands {
		var flags []string
		for _, f := range c.flags {
			for _, name := range f.names {
				flags = append(flags, name+bashValue(f))
			}
		}
		fmt.Fprintf(&b, "\t'%s')", c.path)
		for _, list := range []struct{ name, words string }{
			{"commands", strings.Join(CommandNames(c.commands), " ")}, {"flags", strings.Join(flags, " ")}, {"arguments", bashArguments(c)},
		} {
			if list.words != "" {
				fmt.Fprintf(&b, " %s='%s'", list.name, list.words)
			}
		}
		b.WriteString(" ;;\n")
	}
	b.WriteString(bashEngine)
	return b.String()
}

func bashValue(f typedFlag) string {
	switch {
	case f.value == "":
		return ""
	case f.value == "FILE" || f.value == "DIR":
		return "=" + f.value
	}
	return "=" + strings.Join(f.words, ",")
}

func bashArguments(c Command) string {
	switch {
	case c.Program && c.Before == 0:
		return "PROGRAM"
	case c.Program:
		return "-- PROGRAM"
	case c.Files:
		return "FILE"
	}
	return strings.Join(c.Words, ",")
}

const bashEngine = `	esac
}

# _mw_value completes a value: FILE, DIR, or one of words with commas between them.
_mw_value() {
	local IFS=$'\n'
	case $1 in
	FILE) COMPREPLY=($(compgen -f -- "$cur")) && compopt -o filenames 2>/dev/null ;;
	DIR) COMPREPLY=($(compgen -d -- "$cur")) && compopt -o filenames 2>/dev/null ;;
	*) COMPREPLY=($(compgen -W "${1//,/$'\n'}" -- "$cur")) ;;
	esac
}

# _mw_program completes the command line of another program, which begins at word $1.
_mw_program() {
	if declare -F _command_offset >/dev/null; then
		_command_offset "$1"
	elif [ "$1" = "$COMP_CWORD" ]; then
		COMPREPLY=($(compgen -c -- "$cur"))
	else
		_mw_value FILE
	fi
}

_mw() {
	local cur=${COMP_WORDS[COMP_CWORD]} path='' commands flags arguments i word kind
	COMPREPLY=()
	_mw_of ''
	for ((i = 1; i < COMP_CWORD; i++)); do
		word=${COMP_WORDS[i]}
		case $word in
		--)
			[[ $arguments == *PROGRAM ]] && _mw_program $((i + 1))
			return
			;;
		-*)
			[[ " $flags " == *" $word="* ]] || continue
			kind=" $flags "
			kind=${kind#*" $word="}
			# For bash, "=" and ":" are words of their own.
			((i++))
			[[ ${COMP_WORDS[i]} == = && i -lt COMP_CWORD ]] && ((i++))
			while [[ i -lt COMP_CWORD && ${COMP_WORDS[i + 1]} == [=:] ]]; do ((i += 2)); done
			if ((i >= COMP_CWORD)); then
				[[ $cur == = ]] && cur=''
				_mw_value "${kind%% *}"
				return
			fi
			;;
		*)
			if [[ " $commands " == *" $word "* ]]; then
				path="${path:+$path }$word"
				_mw_of "$path"
			elif [[ $arguments == PROGRAM ]]; then
				_mw_program "$i"
				return
			fi
			;;
		esac
	done
	if [[ $cur == -* ]]; then
		for word in $flags; do kind="$kind${word%%=*},"; done
		_mw_value "$kind"
	elif [[ $commands ]]; then
		_mw_value "${commands// /,}"
	elif [[ $arguments == PROGRAM ]]; then
		_mw_program "$COMP_CWORD"
	elif [[ $arguments != *PROGRAM ]]; then
		_mw_value "$arguments"
	fi
}

complete -F _mw mw
`
