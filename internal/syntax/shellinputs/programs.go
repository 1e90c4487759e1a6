package shellinputs

import (
	"slices"
	"strings"
	"sync"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A role is the meaning of a program's operands.
type role int

const (
	words       role = iota // unknown
	subcommands             // like words, but a word without a dot or a slash is no file
	script                  // the first is a file with code, and the others are its words
	files                   // it reads them
	listed                  // like files, but the working directory is no input
	archive                 // it writes the first, and reads the others
	written                 // it creates them
	extended                // it appends to them
	touched                 // it creates them, but keeps their content
	probed                  // it removes them
	targets                 // the names of things to build
	text                    // no argument is a file, and there are no options
	remote                  // the arguments apply to another file system
)

// A program describes how a program uses its arguments.
type program struct {
	operands   role
	leading    int  // the number of first operands that are text, such as the pattern of grep
	writesLast bool // the last of several operands is an output

	// isKnown is true if the program writes only the files that it names, and if the fields below list all of its
	// short options that take a value.
	isKnown bool
	valued  string // options whose value is text
	reads   string // options whose value is an input
	writes  string // options whose value is an output
	instead string // options that replace the leading operands

	short      map[string]string // the short forms of long options
	textValues map[string]int    // the number of words after a long option that are text

	isAwk      bool     // its arguments have code and assignments
	readsTrees bool     // it is a filter whose files may be directories
	isFilter   bool     // it reads stdin unless it has files
	noStdin    string   // options with which a filter does not need stdin
	stdin      StdinUse // for a program that is no filter
}

// programs describes common programs, by name.
var programs = sync.OnceValue(func() map[string]program {
	all := make(map[string]program)
	add := func(names string, p program) {
		for name := range strings.FieldsSeq(names) {
			all[name] = p
		}
	}
	known := func(names string, p program) {
		p.isKnown = true
		add(names, p)
	}
	filter := func(names string, p program) {
		p.operands, p.isFilter = files, true
		known(names, p)
	}
	known(": true false echo exit return break continue wait sleep seq date hostname uname whoami id pwd nproc free uptime ps kill "+
		"yes expr basename dirname which type umask ulimit df sync mktemp nvidia-smi", program{operands: text})
	known("tr", program{operands: text, stdin: ReadsStdin})
	known("logger", program{operands: text, stdin: MayReadStdin})
	known("tee", program{operands: written, stdin: ReadsStdin})
	known("mkdir mkfifo truncate", program{operands: written, valued: "ms", reads: "r"})
	known("touch", program{operands: touched, valued: "dt", reads: "r"})
	known("rm rmdir", program{operands: probed})
	known("ls stat file readlink realpath", program{operands: listed, valued: "cI"})
	known("du diff cmp comm", program{operands: files})
	known("chmod chown chgrp", program{operands: files, leading: 1})
	known("cp mv ln install", program{operands: files, writesLast: true, valued: "m"})
	known("zip", program{operands: archive, valued: "x"})
	known("dd", program{stdin: MayReadStdin})

	filter("cat rev wc zcat bzcat xzcat zstdcat md5sum sha1sum sha256sum sha512sum b2sum cksum md5 strings bc", program{})
	filter("head tail", program{valued: "nc"})
	filter("sort", program{valued: "ktST", writes: "o"})
	filter("uniq", program{valued: "fsw", writesLast: true})
	filter("cut", program{valued: "bcdf"})
	filter("paste", program{valued: "d"})
	filter("join", program{valued: "aejotv12"})
	filter("tac", program{valued: "s"})
	filter("nl", program{valued: "bdfhilnsvw"})
	filter("fold fmt base64", program{valued: "w"})
	filter("shasum", program{valued: "a"})
	filter("od", program{valued: "AjNt"})
	filter("grep egrep fgrep zgrep", program{leading: 1, valued: "eABCdDm", reads: "f", instead: "ef", noStdin: "rR", readsTrees: true,
		short: map[string]string{"--regexp": "-e", "--file": "-f"}})
	filter("sed", program{leading: 1, valued: "el", reads: "f", instead: "ef", short: map[string]string{"--expression": "-e", "--file": "-f"}})
	filter("awk gawk mawk", program{leading: 1, valued: "Fv", reads: "f", instead: "f", noStdin: "f", isAwk: true})
	filter("jq", program{leading: 1, reads: "f", instead: "f", noStdin: "n", textValues: map[string]int{"--arg": 2, "--argjson": 2, "--indent": 1}})

	// These programs may write files that they do not name.
	add("gzip gunzip pigz bzip2 bunzip2 xz unxz zstd", program{operands: files, isFilter: true})
	add("curl", program{valued: "ACdeFHmruUwxXyYz", reads: "bEKT", writes: "cDo", stdin: MayReadStdin})
	add("wget", program{valued: "ADelRtTUw", reads: "i", writes: "aoOP", stdin: MayReadStdin})
	add("unzip find", program{operands: files})
	add("rsync scp", program{operands: files, writesLast: true})
	add("convert magick ffmpeg sox", program{writesLast: true, stdin: MayReadStdin})
	add("sh bash dash ash ksh zsh python perl ruby node php lua julia Rscript", program{operands: script, stdin: MayReadStdin})
	add("git go cargo npm npx yarn pnpm pip uv poetry conda module mvn gradle bazel dotnet helm terraform aws gcloud gsutil rclone mw "+
		"bun cabal dart dbt deno flutter hatch just meson mix mkdocs pdm rake sbt stack swift task tox zig",
		program{operands: subcommands, stdin: MayReadStdin})
	add("make ninja", program{operands: targets, stdin: MayReadStdin})
	add("ssh docker podman kubectl", program{operands: remote, stdin: MayReadStdin})
	return all
})

// describe returns the description of a call, which depends on the arguments for some programs.
func describe(name string, args []word) program {
	if strings.HasPrefix(name, "python") {
		name = "python"
	}
	p, ok := programs()[name]
	switch {
	case name == "tar":
		return describeTar(args)
	case !ok:
		p.stdin = MayReadStdin
	case name == "tee" && hasWord(args, "-a", "--append"):
		p.operands = extended
	case p.operands == script && hasWord(args, "-m"):
		p.operands = subcommands
	case p.isAwk && slices.ContainsFunc(args, func(a word) bool { return strings.Contains(a.text, "BEGIN") }):
		p.isFilter, p.stdin = false, MayReadStdin
	}
	if (p.operands == words || p.operands == subcommands) && hasWord(args, "cp", "copy", "sync", "clone", "download", "-get") {
		p.writesLast = true
	}
	return p
}

// tarCreates matches an option with which tar creates an archive. The letters in brackets take a value.
var tarCreates = lazyregexp.New(`^(--create$|-[^-fCITX]*c)`)

// describeTar returns the description of a call of tar, whose first word may have options without a dash.
func describeTar(args []word) program {
	mode, leading := "", 0
	if len(args) > 0 {
		mode = args[0].text
	}
	if !strings.HasPrefix(mode, "-") {
		leading = 1
	}
	creates := leading == 1 && strings.Contains(mode, "c") ||
		slices.ContainsFunc(args, func(a word) bool { return tarCreates().MatchString(a.text) })
	switch {
	case creates && hasWord(args, "-C", "--directory"):
		return program{operands: remote}
	case creates && leading == 1 && strings.Contains(mode, "f"):
		return program{operands: archive, leading: 1, isKnown: true}
	case creates:
		return program{operands: files, leading: leading, isKnown: true, writes: "f", reads: "T",
			short: map[string]string{"--create": "-c", "--file": "-f", "--files-from": "-T"}}
	case strings.HasPrefix(mode, "-"):
		return program{stdin: MayReadStdin}
	}
	return program{leading: 1, stdin: MayReadStdin}
}

// A wrapper is a program that runs the command in its arguments.
type wrapper struct {
	valued   string // the short options that take a value
	operands int    // the number of operands before the command
}

var wrappers = map[string]wrapper{
	"command": {}, "exec": {valued: "a"}, "nohup": {}, "setsid": {}, "time": {valued: "fo"},
	"env": {valued: "uC"}, "sudo": {valued: "ug"}, "nice": {valued: "n"}, "ionice": {valued: "cn"}, "stdbuf": {valued: "ioe"},
	"timeout": {valued: "ks", operands: 1}, "taskset": {operands: 1}, "flock": {valued: "wE", operands: 1}, "xargs": {valued: "dILnP"},
}
