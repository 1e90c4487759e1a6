package tree

import "strings"

// The built-in znodes, which every tree has and which cannot be deleted. /zookeeper/config lists
// the members of the ensemble.
const (
	rootPath   = "/"
	systemPath = "/zookeeper"
	configPath = "/zookeeper/config"
	quotaPath  = "/zookeeper/quota"
)

func reserved(path string) bool {
	return path == rootPath || path == systemPath || path == configPath || path == quotaPath
}

// split returns the path of a znode's parent and the znode's name. It checks only that the path
// contains a slash and no NUL, as Apache ZooKeeper does before it looks up the parent. validPath
// checks the remaining rules.
func split(path string) (parent, name string, ok bool) {
	slash := strings.LastIndexByte(path, '/')
	if slash < 0 || strings.IndexByte(path, 0) >= 0 {
		return "", "", false
	}
	if slash == 0 {
		return rootPath, path[1:], true
	}
	return path[:slash], path[slash+1:], true
}

// join returns the path of a child.
func join(parent, name string) string {
	if parent == rootPath {
		return "/" + name
	}
	return parent + "/" + name
}

// validPath reports whether path is a valid znode path. It must be absolute, contain only legal
// characters, and have no trailing slash and no empty, "." or ".." component.
func validPath(path string) bool {
	if path == rootPath {
		return true
	}
	if path == "" || path[0] != '/' {
		return false
	}
	name, ascii := 1, true // offset of the current path component, and whether the path is ASCII so far
	for i := 1; i < len(path); i++ {
		switch c := path[i]; {
		case c == '/':
			if !validComponent(path[name:i]) {
				return false
			}
			name = i + 1
		case c >= 0x7f:
			ascii = false
		case c <= 0x1f:
			return false
		}
	}
	return validComponent(path[name:]) && (ascii || legal(path))
}

func validComponent(name string) bool { return name != "" && name != "." && name != ".." }

// legal reports whether all characters of a path are legal.
func legal(path string) bool {
	for _, c := range path {
		if illegal(c) {
			return false
		}
	}
	return true
}

// illegal reports whether c is forbidden in paths. Invalid UTF-8 decodes as U+FFFD, which is
// forbidden.
func illegal(c rune) bool {
	switch {
	case c <= 0x1f, 0x7f <= c && c <= 0x9f: // control characters
		return true
	case 0xd800 <= c && c <= 0xf8ff: // surrogates and private use
		return true
	case c >= 0xfff0: // specials, and everything beyond the Basic Multilingual Plane
		return true
	}
	return false
}
