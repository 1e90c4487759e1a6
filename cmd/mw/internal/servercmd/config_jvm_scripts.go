package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// jvmScripts returns the scripts that may set JVM flags for the zoo.cfg in dir, in the order in which Debian's
// service and zkEnv.sh read them.
func jvmScripts(dir string) []string {
	paths := []string{filepath.Join(dir, "environment")}
	if path, ok := debianDefaults(dir); ok {
		paths = append(paths, path)
	}
	return append(paths, filepath.Join(dir, "zookeeper-env.sh"), filepath.Join(dir, "java.env"))
}

// debianDefaults returns the path of /etc/default/zookeeper, if dir is the directory that Debian's service
// uses: /etc/zookeeper/conf, or the target of that link.
func debianDefaults(dir string) (path string, ok bool) {
	root, inEtc := strings.CutSuffix(filepath.Dir(dir), "/etc/zookeeper")
	if !inEtc {
		return "", false
	}
	given, _ := os.Stat(dir)
	used, _ := os.Stat(root + "/etc/zookeeper/conf")
	return root + "/etc/default/zookeeper", os.SameFile(given, used)
}

// The shellVariables type holds the assignments of shell scripts, which override the environment.
type shellVariables map[string]string

func (v shellVariables) lookup(name string) (string, bool) {
	if value, ok := v[name]; ok {
		return value, true
	}
	return os.LookupEnv(name)
}

func (v shellVariables) get(name string) string {
	value, _ := v.lookup(name)
	return value
}

// errUnquoted rejects a line such as JAVA_OPTS=-Xmx1g -Da=b. Debian's unit passes both flags, because systemd reads
// the file. A shell would pass neither, so sourcing the script is no remedy.
var errUnquoted = errors.New("put quotes around the flags, because a shell takes the second flag for a command")

// read adds the assignments of a script, if it exists. It fails if the script has any other statement.
func (v shellVariables) read(path string) error {
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() {
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("%w, and that file may restrict access", err)
	}
	return v.parse(path, string(text))
}

func (v shellVariables) parse(name, text string) error {
	text = strings.ReplaceAll(strings.TrimPrefix(text, "\ufeff"), "\r\n", "\n")
	file, err := syntax.NewParser().Parse(strings.NewReader(text), name)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(file.Stmts, hasUnquotedFlags); i >= 0 {
		return fmt.Errorf("%s:%d: %w", name, file.Stmts[i].Pos().Line(), errUnquoted)
	}
	for _, stmt := range file.Stmts {
		list, ok := plainAssignments(stmt)
		if !ok {
			return fmt.Errorf("%s:%d: this is not a plain assignment, and it may restrict access", name, stmt.Pos().Line())
		}
		// The command export expands all of its arguments before it assigns the first.
		target := v
		if _, isExport := stmt.Cmd.(*syntax.DeclClause); isExport {
			target = shellVariables{}
		}
		for _, a := range list {
			if a.Naked {
				continue
			}
			value, err := v.expand(a.Value)
			if err != nil {
				return fmt.Errorf("%s:%d: %w", name, a.Pos().Line(), err)
			}
			if a.Append {
				value = cmp.Or(target[a.Name.Value], v.get(a.Name.Value)) + value
			}
			target[a.Name.Value] = value
		}
		maps.Copy(v, target)
	}
	return nil
}

func hasUnquotedFlags(stmt *syntax.Stmt) bool {
	call, ok := stmt.Cmd.(*syntax.CallExpr)
	if !ok || len(call.Assigns) == 0 || len(call.Args) == 0 {
		return false
	}
	start, ok := call.Args[0].Parts[0].(*syntax.Lit)
	return ok && strings.HasPrefix(start.Value, "-")
}

// plainAssignments returns the assignments of a statement such as A=1 or export A="$B ${C:-2}". It fails for any
// other statement.
func plainAssignments(stmt *syntax.Stmt) (list []*syntax.Assign, ok bool) {
	switch cmd := stmt.Cmd.(type) {
	case *syntax.DeclClause:
		list, ok = cmd.Args, cmd.Variant.Value == "export"
	case *syntax.CallExpr:
		list, ok = cmd.Assigns, len(cmd.Args) == 0
	}
	ok = ok && !stmt.Background && len(stmt.Redirs) == 0
	for _, a := range list {
		ok = ok && a.Name != nil && a.Index == nil && a.Array == nil && isPlainValue(a.Value)
	}
	return list, ok
}

// isPlainValue reports whether a word has only text, variables, and variables with a default.
func isPlainValue(word *syntax.Word) bool {
	return word == nil || !slices.ContainsFunc(word.Parts, func(part syntax.WordPart) bool { return !isPlainPart(part, false) })
}

func isPlainPart(part syntax.WordPart, quoted bool) bool {
	switch part := part.(type) {
	case *syntax.Lit:
		return quoted || !strings.Contains(part.Value, `\`) // Package expand removes escapes only inside quotes.
	case *syntax.SglQuoted:
		return true
	case *syntax.DblQuoted:
		return !slices.ContainsFunc(part.Parts, func(part syntax.WordPart) bool { return !isPlainPart(part, true) })
	case *syntax.ParamExp:
		hasOperator := part.Excl || part.Length || part.Index != nil || part.Slice != nil || part.Repl != nil || part.Names != 0
		if hasOperator || part.Param == nil || !syntax.ValidName(part.Param.Value) {
			return false
		}
		return part.Exp == nil || part.Exp.Op == syntax.DefaultUnsetOrNull && isPlainValue(part.Exp.Word)
	}
	return false
}

// expand returns the value of a plain word. A start script may have defined a variable that is not set here, so the
// value has a marker in its place: see [cutUnset]. The variables for flags are empty by default.
func (v shellVariables) expand(word *syntax.Word) (string, error) {
	if word == nil {
		return "", nil
	}
	markers := map[string]string{}
	syntax.Walk(word, func(node syntax.Node) bool {
		if p, ok := node.(*syntax.ParamExp); ok && p.Exp == nil {
			if _, set := v.lookup(p.Param.Value); !set && !slices.Contains(jvmVariables, p.Param.Value) {
				markers[p.Param.Value] = "\ufff9" + p.Param.Value + "\ufffb"
			}
		}
		return true
	})
	env := expand.FuncEnviron(func(name string) string { return cmp.Or(markers[name], v.get(name)) })
	return expand.Literal(&expand.Config{Env: env}, word)
}

// unsetMarker matches the name of a variable between two of Unicode's annotation characters.
var unsetMarker = lazyregexp.New("\ufff9(\\w+)\ufffb")

// cutUnset returns the text before the first marker of an unset variable, and the name of that variable.
func cutUnset(text string) (before, variable string, found bool) {
	at := unsetMarker().FindStringSubmatchIndex(text)
	if at == nil {
		return text, "", false
	}
	return text[:at[0]], text[at[2]:at[3]], true
}
