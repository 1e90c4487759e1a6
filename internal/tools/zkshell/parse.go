package zkshell

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// wordPattern matches a word as zkCli defines it. A word is either a quoted string, or unquoted
// text that extends to the next space. A quote inside a word is literal. An unclosed opening quote
// is skipped.
var wordPattern = lazyregexp.New(`[ \t\n\x0b\f\r]*([^"'][^ \t\n\x0b\f\r]*|"[^"]*"|'[^']*')[ \t\n\x0b\f\r]*`)

// Split splits a line into words and removes the quotes around each word. There are no escapes, so
// a quoted word cannot contain both kinds of quote.
func Split(line string) []string {
	var words []string
	for _, m := range wordPattern().FindAllStringSubmatch(line, -1) {
		w := m[1]
		if n := len(w); n >= 2 && (w[0] == '"' || w[0] == '\'') && w[n-1] == w[0] {
			w = w[1 : n-1]
		}
		words = append(words, w)
	}
	return words
}

// An option is a flag of a command. Even an option with a long name is written with a single
// hyphen.
type option struct {
	name        string
	hasValue    bool
	description string
}

// options is the set of flags that a command accepts.
type options struct {
	all []option

	// If oneOf is true, the options are mutually exclusive. If required is true, at least one
	// option must be given.
	oneOf, required bool
}

// A parsed value holds the options and arguments of a command line.
type parsed struct {
	args   []string // positional arguments, starting with the command name
	values map[string]string
}

func (p parsed) has(name string) bool {
	_, ok := p.values[name]
	return ok
}

// commonsCLI is the Java package prefix of the exception names that zkCli prints for option errors.
const commonsCLI = "org.apache.commons.cli."

// parse parses a command line like Apache Commons CLI. Options may appear anywhere and may be
// combined (-sw). A value may be written as -v1, -v=1 or -v 1. The word "--" ends the options.
func (o options) parse(words []string) (parsed, error) {
	p := parsed{values: make(map[string]string)}
	waiting := "" // option that expects the next word as its value
	plain := false
	for _, w := range words {
		switch {
		case plain:
			p.args = append(p.args, w)
		case w == "--":
			plain = true
		case waiting != "" && !o.looksLikeOption(w):
			p.values[waiting] = unquote(w)
			waiting = ""
		case len(w) < 2 || w[0] != '-':
			p.args = append(p.args, w)
		case waiting != "" && o.startsWithOption(w):
			return p, missingArgument(waiting)
		default:
			var err error
			if waiting, err = o.parseWord(&p, w); err != nil {
				return p, err
			}
		}
	}
	if waiting != "" {
		return p, missingArgument(waiting)
	}
	if o.required && len(p.values) == 0 {
		var each []string
		for _, opt := range o.all {
			each = append(each, "-"+opt.name+" "+opt.description)
		}
		return p, failf("%sMissingOptionException: Missing required option: [%s]", commonsCLI, strings.Join(each, ", "))
	}
	return p, nil
}

// parseWord parses a word that contains one or more options. If the last option expects the next
// word as its value, parseWord returns that option's name.
func (o options) parseWord(p *parsed, w string) (waiting string, err error) {
	unknown := failf("%sUnrecognizedOptionException: Unrecognized option: %s", commonsCLI, w)
	if strings.HasPrefix(w, "--") {
		return "", unknown
	}
	name, value, equals := strings.Cut(w[1:], "=")
	if opt, ok := o.find(name); ok && (len(name) == 1 || !equals) {
		switch {
		case equals && !opt.hasValue:
			return "", unknown
		case equals:
			return "", o.set(p, opt, value)
		case opt.hasValue:
			return opt.name, o.set(p, opt, "")
		}
		return "", o.set(p, opt, "")
	}
	if equals {
		return "", unknown
	}
	for i := 1; i < len(w); i++ {
		opt, ok := o.find(w[i : i+1])
		if !ok {
			return "", unknown
		}
		if err := o.set(p, opt, ""); err != nil {
			return "", err
		}
		if opt.hasValue {
			if rest := w[i+1:]; rest != "" {
				return "", o.set(p, opt, rest)
			}
			return opt.name, nil
		}
	}
	return "", nil
}

// set records an option.
func (o options) set(p *parsed, opt option, value string) error {
	if o.oneOf {
		for name := range p.values {
			if name != opt.name {
				return failf("%sAlreadySelectedException: The option '%s' was specified but an option from this group has already been selected: '%s'",
					commonsCLI, opt.name, name)
			}
		}
	}
	p.values[opt.name] = value
	return nil
}

func (o options) find(name string) (option, bool) {
	i := slices.IndexFunc(o.all, func(opt option) bool { return opt.name == name })
	if i < 0 {
		return option{}, false
	}
	return o.all[i], true
}

// looksLikeOption reports whether w is an option rather than a value. Negative numbers are values.
func (o options) looksLikeOption(w string) bool {
	if _, err := strconv.ParseFloat(w, 64); err == nil {
		return false
	}
	return o.startsWithOption(w)
}

// startsWithOption reports whether w starts with a hyphen and a known option name.
func (o options) startsWithOption(w string) bool {
	if len(w) < 2 || w[0] != '-' {
		return false
	}
	name, _, _ := strings.Cut(w[1:], "=")
	if _, ok := o.find(name); ok {
		return true
	}
	if name == "" {
		return false
	}
	_, ok := o.find(name[:1])
	return ok
}

func missingArgument(name string) error {
	return failf("%sMissingArgumentException: Missing argument for option: %s", commonsCLI, name)
}

// unquote removes double quotes around a value.
func unquote(w string) string {
	if n := len(w); n > 1 && w[0] == '"' && w[n-1] == '"' && !strings.Contains(w[1:n-1], `"`) {
		return w[1 : n-1]
	}
	return w
}

// help formats the options like the help formatter of Commons CLI.
func (o options) help(usage string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "usage: %s\n", usage)
	for _, opt := range o.all {
		fmt.Fprintf(&b, " -%s   %s\n", opt.name, opt.description)
	}
	return b.String()
}

// checkPath validates a path like Apache's client. Positions in its error messages count UTF-16
// code units, as in Java.
func checkPath(path string) error {
	switch {
	case path == "":
		return failf("Path length must be > 0")
	case path[0] != '/':
		return failf("Path must start with / character")
	case path == "/":
		return nil
	case strings.HasSuffix(path, "/"):
		return failf("Path must not end with / character")
	}
	units := utf16.Encode([]rune(path))
	for i := 1; i < len(units); i++ {
		if reason := invalidUnit(units, i); reason != "" {
			return failf("Invalid path string \"%s\" caused by %s @%d", path, reason, i)
		}
	}
	return nil
}

// invalidUnit returns the reason why the UTF-16 code unit at index i of a path is invalid, or "" if
// it is valid.
func invalidUnit(units []uint16, i int) string {
	c, last := units[i], units[i-1]
	ends := i+1 == len(units) || units[i+1] == '/'
	switch {
	case c == 0:
		return "null character not allowed"
	case c == '/' && last == '/':
		return "empty node name specified"
	case c == '.' && ends && (last == '/' || last == '.' && units[i-2] == '/'):
		return "relative paths not allowed"
	case c <= 0x1f, c >= 0x7f && c <= 0x9f, c >= 0xd800 && c <= 0xf8ff, c >= 0xfff0:
		return "invalid character"
	}
	return ""
}

// join returns the path of a child.
func join(parent, child string) string {
	if parent == "/" {
		return "/" + child
	}
	return parent + "/" + child
}
