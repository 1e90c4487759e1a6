package shellinputs

import (
	"path"
	"slices"
	"strings"
)

// changeDirectory visits the arguments of "cd".
func (w *walker) changeDirectory(args []word) {
	next := unknown
	switch last := len(args) - 1; {
	case last < 0:
	case args[last].text == "-":
		next = w.previousDir
	default:
		if target := args[last]; target.text != "." && target.text != ".." {
			w.read(target, Read)
		}
		if target := w.locate(args[last]); !target.isUnknown() && !target.isGlob && !path.IsAbs(target.text) {
			next = path.Clean(target.text)
		}
	}
	w.dir, w.previousDir = next, w.dir
}

// locate converts a path in the working directory to a path in the command's first directory.
func (w *walker) locate(a word) word {
	switch {
	case w.dir == "" || a.text == "" || path.IsAbs(a.text):
		return a
	case w.dir == unknown:
		return word{text: unknown}
	}
	return word{text: w.dir + "/" + a.text, isGlob: a.isGlob, pattern: escapeWildcards.Replace(w.dir) + "/" + a.pattern}
}

// read records a word that may name an input.
func (w *walker) read(a word, use PathUse) {
	p, ok := w.input(a, use)
	if ok {
		w.addPath(p)
	}
	for _, name := range w.appended {
		if !w.isDeferred && (name == p.Name || p.IsGlob && matches(p.Name, name)) {
			if p.Use == Read {
				p.Use = Reread
			}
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
	if name, ok := w.keptFile(a); ok {
		w.appended = append(w.appended, name)
		w.addPath(Path{Name: name, Use: Appended})
	}
}

// touch records a file that the command creates if it is missing, which is often a preparation to write it.
func (w *walker) touch(a word) {
	w.create(a)
	if name, ok := w.keptFile(a); ok {
		w.appended = append(w.appended, name)
		w.probed = append(w.probed, Path{Name: name, Use: Appended})
	}
}

// keptFile returns the relative path that a word names. ok is false if the command has discarded the file's content.
func (w *walker) keptFile(a word) (name string, ok bool) {
	a = w.locate(a)
	name = path.Clean(a.text)
	isDiscarded := slices.ContainsFunc(w.removed, Path{Name: name}.Overlaps) ||
		slices.ContainsFunc(w.replaced, func(pattern string) bool { return matches(pattern, name) })
	return name, a.text != "" && !a.isUnknown() && !a.isGlob && !path.IsAbs(name) && !isDiscarded
}

// remove records a path that the command removes.
func (w *walker) remove(a word) {
	if !w.hasUnknownFiles {
		w.probe(a)
	}
	if w.dir != unknown {
		w.removed = append(w.removed, w.locate(a).cleanPattern())
	}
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

// input converts a word to a path. ok is false if the word names no file, if the command has created the file, or if
// it may have done so and would fail otherwise.
func (w *walker) input(a word, use PathUse) (p Path, ok bool) {
	if a.isStdin() || strings.Contains(a.text, "://") {
		return p, false
	}
	if use == Word && strings.ContainsAny(a.text, "/.") {
		use = Argument
	}
	a = w.locate(a)
	p = Path{Name: a.text, Use: use}
	switch known, _, isUnknown := strings.Cut(a.text, unknown); {
	case isUnknown: // Only the directory of data/$NAME.csv is known.
		if p.Name = known[:strings.LastIndexByte(known, '/')+1]; path.Clean(p.Name) == "." {
			return p, false
		}
	case a.isGlob:
		p = Path{Name: a.pattern, IsGlob: true, Use: Read}
	}
	if p.Name == "" {
		return p, false
	}
	p.Name = path.Clean(p.Name)
	switch {
	case p.Name == "/", p.Use != Read && (p.Name == "." || p.Name == ".."):
		return p, false
	case path.IsAbs(p.Name):
	case w.isDeferred, w.hasUnknownFiles && (p.Name == "." || !p.IsGlob && w.failsTask()):
		return p, false
	default:
		p.MayBeCreated, p.FailsIfMissing = w.hasUnknownFiles, w.hasUnknownFiles && w.failsTask()
	}
	return p, !slices.ContainsFunc(w.written, p.Overlaps)
}

// write records a path that the command creates or replaces.
func (w *walker) write(a word) {
	name := path.Clean(w.locate(a).text)
	isTested := slices.ContainsFunc(w.probed, func(p Path) bool { return p.Name == name && p.Use == Read })
	if pattern := w.create(a); pattern != "" && !isTested { // "[ -f rows ] || echo header > rows" keeps the content.
		w.replaced = append(w.replaced, pattern)
	}
	w.appended = slices.DeleteFunc(w.appended, func(appended string) bool { return appended == name })
}

// create records that a path exists from here on. It returns the path's pattern, or "" if the name is unknown.
func (w *walker) create(a word) (pattern string) {
	a = w.locate(a)
	// A name that is entirely generated, as by $(mktemp), is none of the names that the command spells out.
	if first, _, _ := strings.Cut(path.Clean(a.text), "/"); a.text == "" || first != "" && strings.Trim(first, unknown) == "" {
		return ""
	}
	pattern = a.cleanPattern()
	if pattern != "/*" { // A worker's own path, such as $MW_RESULT, is no other absolute path.
		w.written = append(w.written, pattern)
	}
	w.probed = slices.DeleteFunc(w.probed, func(p Path) bool { return p.Overlaps(pattern) })
	return pattern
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
