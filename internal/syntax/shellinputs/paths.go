package shellinputs

import (
	"path"
	"slices"
	"strings"
)

// read records a word that may name an input.
func (w *walker) read(a word, use PathUse) {
	if p, ok := w.input(a, use); ok && !slices.Contains(w.inputs.Paths, p) {
		w.inputs.Paths = append(w.inputs.Paths, p)
	}
}

// probe records a path that the command tests or removes. It is an input unless the command may write it later.
func (w *walker) probe(a word) {
	if p, ok := w.input(a, Read); ok && p.Name != "." {
		w.probed = append(w.probed, p)
	}
}

// input converts a word to a path. ok is false if the word names no file, or if the command may have created the file.
func (w *walker) input(a word, use PathUse) (p Path, ok bool) {
	p = Path{Name: a.text, Use: use}
	switch known, _, isUnknown := strings.Cut(a.text, unknown); {
	case isUnknown: // Only the directory of data/$NAME.csv is known.
		if p.Name = known[:strings.LastIndexByte(known, '/')+1]; path.Clean(p.Name) == "." {
			return p, false
		}
	case a.isGlob:
		p = Path{Name: a.pattern, IsGlob: true, Use: Read}
	}
	if p.Name == "" || a.isStdin() || strings.Contains(p.Name, "://") {
		return p, false
	}
	if p.Use == Word && strings.ContainsAny(p.Name, "/.") {
		p.Use = Argument
	}
	p.Name = path.Clean(p.Name)
	switch {
	case p.Name == "/", p.Use != Read && (p.Name == "." || p.Name == ".."):
		return p, false
	case !path.IsAbs(p.Name) && (w.hasUnknownFiles || w.hasLeftDirectory):
		return p, false
	}
	return p, !slices.ContainsFunc(w.written, p.Overlaps)
}

// write records a path that the command creates.
func (w *walker) write(a word) {
	if a.text == "" {
		return
	}
	pattern := a.pattern
	if !a.isGlob {
		pattern = escapeWildcards.Replace(a.text)
	}
	pattern = path.Clean(strings.ReplaceAll(pattern, unknown, "*"))
	if pattern != "/*" { // A worker's own path, such as $MW_RESULT, is no other absolute path.
		w.written = append(w.written, pattern)
	}
	w.probed = slices.DeleteFunc(w.probed, func(p Path) bool { return p.Overlaps(pattern) })
}

// Overlaps reports whether the path may be, contain, or be inside a file that matches a clean pattern.
func (p Path) Overlaps(pattern string) bool {
	if path.IsAbs(p.Name) != path.IsAbs(pattern) {
		return false
	}
	if p.Name == "." || pattern == "." {
		return !strings.HasPrefix(p.Name+"/", "../")
	}
	ours, theirs := strings.Split(p.Name, "/"), strings.Split(pattern, "/")
	for i := range min(len(ours), len(theirs)) {
		if !matches(theirs[i], ours[i]) && !(p.IsGlob && matches(ours[i], theirs[i])) {
			return false
		}
	}
	return true
}

func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // A malformed pattern matches only itself.
	return ok || pattern == name
}
