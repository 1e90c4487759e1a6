package shellinputs

import (
	"path"
	"slices"
	"strings"
)

// read records a word that may name an input.
func (w *walker) read(a word, use PathUse) {
	p, ok := w.input(a, use)
	if ok {
		w.addPath(p)
	}
	for _, name := range w.appended {
		if !w.hasLeftDirectory && (name == p.Name || p.IsGlob && matches(p.Name, name)) {
			w.addPath(Path{Name: name, Use: p.Use})
		}
	}
}

func (w *walker) addPath(p Path) {
	if !slices.Contains(w.inputs.Paths, p) {
		w.inputs.Paths = append(w.inputs.Paths, p)
	}
}

// appendTo records a file that the command opens for writing without discarding its content. It does not call create.
func (w *walker) appendTo(a word) {
	name := path.Clean(a.text)
	mayBeReplaced := w.hasUnknownFiles || slices.ContainsFunc(w.removed, Path{Name: name}.Overlaps) ||
		slices.ContainsFunc(w.written, func(pattern string) bool { return matches(pattern, name) })
	isLocal := a.text != "" && !a.isUnknown() && !a.isGlob && !path.IsAbs(name) && !w.hasLeftDirectory
	if isLocal && !mayBeReplaced {
		w.appended = append(w.appended, name)
		w.addPath(Path{Name: name, Use: Appended})
	}
}

// remove records a path that the command removes.
func (w *walker) remove(a word) {
	w.probe(a)
	w.removed = append(w.removed, a.cleanPattern())
}

// cleanPattern returns a pattern of the paths that the word may name.
func (a word) cleanPattern() string {
	pattern := a.pattern
	if !a.isGlob {
		pattern = escapeWildcards.Replace(a.text)
	}
	return path.Clean(strings.ReplaceAll(pattern, unknown, "*"))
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

// write records a path that the command creates or replaces.
func (w *walker) write(a word) {
	w.create(a)
	w.appended = slices.DeleteFunc(w.appended, func(name string) bool { return name == path.Clean(a.text) })
}

// create records that a path exists from here on.
func (w *walker) create(a word) {
	// A name that is entirely generated, as by $(mktemp), is none of the names that the command spells out.
	if first, _, _ := strings.Cut(path.Clean(a.text), "/"); a.text == "" || first != "" && strings.Trim(first, unknown) == "" {
		return
	}
	pattern := a.cleanPattern()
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
