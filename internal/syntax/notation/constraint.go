package notation

import (
	"errors"
	"fmt"
	"strings"
)

// This file evaluates boolean expressions that select workers.
//
// The syntax extends that of Slurm's --constraint:
//
//	a100          a label has this name or this value
//	gpu=a100      the label gpu has this value
//	node=w1       the worker has this name or host name
//	a&b  a,b      both
//	a|b           either
//	!a            not
//	(a|b)&c       grouping
//
// As in Slurm, & and | have the same precedence and apply from left to right.

const (
	// MaxConstraintLength is the maximum length of an expression, in bytes.
	MaxConstraintLength = 4 << 10

	maxDepth  = 16
	operators = "&,|!()"
)

// A ConstraintWorker holds the properties that an expression can test.
type ConstraintWorker struct {
	Name, Host string
	Labels     map[string]string
}

// CheckConstraint returns an error if the expression is invalid. The empty expression is valid.
func CheckConstraint(expression string) error {
	if _, err := evaluate(expression, ConstraintWorker{}); err != nil {
		return fmt.Errorf("invalid constraint %.60q: %w", expression, err)
	}
	return nil
}

// MatchesConstraint reports whether a worker satisfies the expression. No worker satisfies an invalid expression.
func MatchesConstraint(expression string, w ConstraintWorker) bool {
	ok, err := evaluate(expression, w)
	return ok && err == nil
}

// AllConstraints returns an expression that requires each of the given expressions.
func AllConstraints(expressions ...string) string {
	var parts []string
	for _, e := range expressions {
		if len(parts) > 0 && strings.Contains(e, "|") {
			e = "(" + e + ")"
		}
		if e != "" {
			parts = append(parts, e)
		}
	}
	return strings.Join(parts, "&")
}

// AnyNode returns an expression that matches the workers with the given names.
func AnyNode(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return "node=" + strings.Join(names, "|node=")
}

func evaluate(expression string, w ConstraintWorker) (bool, error) {
	if expression == "" {
		return true, nil
	}
	if len(expression) > MaxConstraintLength {
		return false, fmt.Errorf("it is longer than %d bytes", MaxConstraintLength)
	}
	p := parser{rest: expression, worker: w}
	ok := p.sequence(0)
	if p.err == nil && p.rest != "" {
		p.err = fmt.Errorf("unexpected %q", p.rest[:1])
	}
	return ok, p.err
}

// A parser evaluates an expression while it reads it, without allocating.
type parser struct {
	rest   string
	worker ConstraintWorker
	err    error
}

func (p *parser) accept(operator byte) bool {
	if p.rest = strings.TrimLeft(p.rest, " "); p.err != nil || p.rest == "" || p.rest[0] != operator {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

func (p *parser) sequence(depth int) bool {
	for ok := p.operand(depth); ; {
		switch {
		case p.accept('&') || p.accept(','):
			ok = p.operand(depth) && ok
		case p.accept('|'):
			ok = p.operand(depth) || ok
		default:
			return ok
		}
	}
}

func (p *parser) operand(depth int) bool {
	switch {
	case depth > maxDepth:
		p.err = errors.New("it is nested too deeply")
		return false
	case p.accept('!'):
		return !p.operand(depth + 1)
	case p.accept('('):
		ok := p.sequence(depth + 1)
		if !p.accept(')') && p.err == nil {
			p.err = errors.New("missing )")
		}
		return ok
	}
	end := strings.IndexAny(p.rest, operators+" ")
	if end < 0 {
		end = len(p.rest)
	}
	term := p.rest[:end]
	if p.rest = p.rest[end:]; p.err == nil && (term == "" || term[0] == '=' || strings.ContainsAny(term, "[]*")) {
		p.err = errors.New("want labels joined by & or |, such as (a100|h100)&disk=ssd")
	}
	return p.worker.has(term)
}

func (w ConstraintWorker) has(term string) bool {
	if name, value, isPair := strings.Cut(term, "="); isPair {
		shortHost, _, _ := strings.Cut(w.Host, ".")
		label, ok := w.Labels[name]
		return ok && label == value || name == "node" && (value == w.Name || value == w.Host || value == shortHost)
	}
	for name, value := range w.Labels {
		if name == term || value == term {
			return true
		}
	}
	return false
}
