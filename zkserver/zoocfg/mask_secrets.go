package zoocfg

import "strings"

// Mask returns the text of a zoo.cfg with secret values replaced by asterisks. It recognizes
// secrets by their key names. It also masks commented-out keys, which may hold real secrets.
func Mask(text string) string {
	lines := linesOf(text)
	var shown []string
	done := 0
	for _, p := range spans(text) {
		for _, line := range lines[done : p.line-1] {
			shown = append(shown, maskComment(line))
		}
		done = p.last
		if isSecret(p.key) {
			shown = append(shown, p.key+"="+stars)
		} else {
			shown = append(shown, lines[p.line-1:p.last]...)
		}
	}
	for _, line := range lines[done:] {
		shown = append(shown, maskComment(line))
	}
	return strings.Join(shown, "\n")
}

const stars = "*****"

// maskComment takes a blank line or a comment line. If the line is a commented-out secret key, it
// masks the value.
func maskComment(line string) string {
	key, value := cut(strings.TrimLeft(line, blanks+"#!"))
	if value != "" && isSecret(unescape(key)) {
		return "#" + key + "=" + stars
	}
	return line
}

func isSecret(key string) bool {
	key = strings.ToLower(key)
	for _, part := range []string{"passw", "digest", "secret"} {
		if strings.Contains(key, part) {
			return true
		}
	}
	return false
}
