package sasl

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file parses Java's login configuration files (JAAS):
//
//	Server {
//		org.apache.zookeeper.server.auth.DigestLoginModule required
//		user_ann="secret";
//	};
//
// The grammar follows the JDK's sun.security.provider.ConfigFile and java.io.StreamTokenizer. In
// addition, a byte order mark and unquoted numbers are accepted. The files contain passwords, so
// errors never quote them. The package does no I/O.

// A LoginModule is one login module of a section.
type LoginModule struct {
	Class   string
	Options map[string]string // the values may refer to system properties; see Expand
}

// ParseJAAS returns the sections of a file by name.
func ParseJAAS(text string) (map[string][]LoginModule, error) {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimPrefix(text, "\ufeff"))
	p := parser{text: text, rest: text}
	sections := map[string][]LoginModule{}
	for p.more() {
		name := p.value("a section name")
		if _, twice := sections[name]; twice {
			p.fail("a section name that the file has not used yet")
		}
		p.expect("{", `"{" after the section name`)
		var modules []LoginModule
		for p.err == nil && !p.accept("}") {
			modules = append(modules, p.module())
		}
		p.expect(";", `";" after "}"`)
		sections[name] = modules
	}
	if p.err != nil {
		return nil, p.err
	}
	return sections, nil
}

// A parser consumes a text. After the first error, it consumes nothing more.
type parser struct {
	text, rest string
	err        error
}

func (p *parser) module() LoginModule {
	const flags = "required, requisite, sufficient or optional after the login module"
	m := LoginModule{Class: p.value(`a login module or "}"`), Options: map[string]string{}}
	if !slices.Contains([]string{"required", "requisite", "sufficient", "optional"}, strings.ToLower(p.value(flags))) {
		p.fail(flags)
	}
	for p.err == nil && !p.accept(";") {
		name := p.value(`an option, or ";" after the last option`)
		p.expect("=", `"=" after the option name`)
		m.Options[name] = p.value("a value in double quotes")
	}
	return m
}

func (p *parser) fail(expected string) {
	if p.err == nil {
		line := 1 + strings.Count(p.text[:len(p.text)-len(p.rest)], "\n")
		p.err = fmt.Errorf("line %d: expected %s", line, expected)
	}
}

// more skips blanks and comments, and reports whether a token follows.
func (p *parser) more() bool {
	for p.err == nil && p.rest != "" {
		switch {
		case p.rest[0] <= ' ':
			p.rest = p.rest[1:]
		case strings.HasPrefix(p.rest, "/*"):
			_, p.rest, _ = strings.Cut(p.rest[2:], "*/")
		case p.rest[0] == '/': // in Java, a single slash also starts a comment
			_, p.rest, _ = strings.Cut(p.rest, "\n")
		default:
			return true
		}
	}
	return false
}

func (p *parser) accept(symbol string) (ok bool) {
	if p.more() {
		p.rest, ok = strings.CutPrefix(p.rest, symbol)
	}
	return ok
}

func (p *parser) expect(symbol, expected string) {
	if !p.accept(symbol) {
		p.fail(expected)
	}
}

// value consumes a word or a quoted string.
func (p *parser) value(expected string) string {
	if p.accept(`"`) {
		return p.quoted()
	}
	rest := strings.TrimLeftFunc(p.rest, isWordChar)
	word := p.rest[:len(p.rest)-len(rest)]
	if word == "" || p.err != nil {
		p.fail(expected)
		return ""
	}
	p.rest = rest
	return word
}

func isWordChar(r rune) bool {
	return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || r >= 0xa0 || strings.ContainsRune("0123456789.$_-*", r)
}

// quoted consumes the rest of a string. As in Java, the end of the line also ends the string.
func (p *parser) quoted() string {
	var b strings.Builder
	for p.rest != "" {
		switch c := p.next(); {
		case c == '"', c == '\n':
			return b.String()
		case c == '\\' && p.rest != "":
			b.WriteString(p.escape())
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// escape consumes the characters after a backslash and returns their meaning.
func (p *parser) escape() string {
	c := p.next()
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	if !isOctal(c) {
		return string([]byte{c})
	}
	code := rune(c - '0')
	for range 2 {
		if p.rest != "" && isOctal(p.rest[0]) && code*8 <= 0o377 {
			code = code*8 + rune(p.next()-'0')
		}
	}
	return string(code)
}

func isOctal(c byte) bool { return '0' <= c && c <= '7' }

func (p *parser) next() byte {
	c := p.rest[0]
	p.rest = p.rest[1:]
	return c
}

// ExpandProperties replaces each ${NAME} in value with a system property, like the JDK's PropertyExpander.
func ExpandProperties(value string, properties map[string]string) (string, error) {
	var b strings.Builder
	for {
		before, rest, _ := strings.Cut(value, "${")
		closer := "}"
		if strings.HasPrefix(rest, "{") {
			closer = "}}"
		}
		name, after, closed := strings.Cut(rest, closer)
		if !closed {
			return b.String() + value, nil
		}
		replacement, defined := properties[name]
		switch {
		case closer == "}}":
			replacement = "${" + name + closer
		case name == "/":
			replacement = "/"
		case !defined:
			return "", errors.New("${…} names an undefined system property: add -DNAME=VALUE to SERVER_JVMFLAGS")
		}
		b.WriteString(before + replacement)
		value = after
	}
}
