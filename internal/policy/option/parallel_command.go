package option

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// ReplaceGNUPlaceholders rewrites a command that uses the replacement string of -I, so that it uses {}.
func ReplaceGNUPlaceholders(words []string, replacement string) ([]string, error) {
	if replacement == "{}" {
		return words, nil
	}
	if replacement == "" {
		return nil, errors.New("the replacement string is empty")
	}
	words = slices.Clone(words)
	for i, word := range words {
		if strings.Contains(strings.ReplaceAll(word, replacement, " "), "{}") {
			return nil, errors.New("the command also contains {}, which mw always replaces: move that part into a script")
		}
		words[i] = strings.ReplaceAll(word, replacement, "{}")
	}
	return words, nil
}

var (
	positional = lazyregexp.New(`\{-?[0-9]+(\.|/|//|/\.)?\}`)
	embedded   = lazyregexp.New(`[^\s;&|()<>]+\{(\.|/|//|/\.)?\}[^\s;&|()<>]*|\{(\.|/|//|/\.)?\}[^\s;&|()<>]+`)
	delimiter  = lazyregexp.New(`^([^\pL\pN]|\\[a-z0-9]+)$`)
)

// UsesPositions reports whether a command refers to values by position, as in {2}.
func UsesPositions(words []string) bool { return slices.ContainsFunc(words, positional().MatchString) }

// CheckGrouped returns an error if a command cannot receive a group of values. GNU parallel repeats a
// word such as out/{}.txt for each value of the group, but a worker does not.
func CheckGrouped(words []string) error {
	for _, word := range words {
		if found := embedded().FindString(word); found != "" {
			return fmt.Errorf("with several values per command, a placeholder must be a whole unquoted word, unlike in %q: add the prefix or suffix to the values", found)
		}
	}
	return nil
}

// IsDelimiter reports whether the word after -d is more likely a delimiter, as in GNU parallel and
// xargs, than a program.
func IsDelimiter(word string) bool { return word != "[" && delimiter().MatchString(word) }
