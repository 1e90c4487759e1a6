package srun

import (
	"errors"
	"fmt"
	"strings"
)

// These limits are those of MPICH's own launcher.
const (
	maxPMIName  = 256
	maxPMIKey   = 64
	maxPMIValue = 1024
)

// A pmiRequest holds the words of one line, by their keys.
type pmiRequest map[string]string

// parsePMIRequest parses a line without its newline. A backslash escapes the next character. Values keep
// their backslashes, because the server only returns them to other ranks.
func parsePMIRequest(line string) (pmiRequest, error) {
	if !strings.HasPrefix(line, "cmd=") && !strings.HasPrefix(line, "mcmd=") || strings.ContainsAny(line, "\n\x00") {
		return nil, errors.New("want one line that starts with cmd=")
	}
	r := make(pmiRequest)
	for line != "" {
		end := 0
		for end < len(line) && line[end] != ' ' {
			if line[end] == '\\' && end+1 < len(line) {
				end++
			}
			end++
		}
		key, value, _ := strings.Cut(line[:end], "=")
		if _, repeated := r[key]; !repeated {
			r[key] = value
		}
		line = strings.TrimLeft(line[end:], " ")
	}
	return r, nil
}

// processMapping describes which ranks share a node, so that they can use shared memory. Each block
// (FIRST,NODES,RANKS) gives the next RANKS ranks to each of NODES consecutive nodes. The client repeats
// the blocks until it has placed all ranks. The result is empty if it would not fit into a reply. The
// client then compares host names.
func processMapping(nodeOf []int) string {
	type block struct{ first, nodes, ranks int }
	var blocks []block
	for rest := nodeOf[:period(nodeOf)]; len(rest) > 0; {
		b := block{rest[0], 1, 1}
		for b.ranks < len(rest) && rest[b.ranks] == b.first {
			b.ranks++
		}
		rest = rest[b.ranks:]
		if n := len(blocks) - 1; n >= 0 && blocks[n].ranks == b.ranks && blocks[n].first+blocks[n].nodes == b.first {
			blocks[n].nodes++
		} else {
			blocks = append(blocks, b)
		}
	}
	const maxLength = maxPMIValue - 64 // MPICH's limit for a whole line is maxPMIValue.
	text := "(vector"
	for _, b := range blocks {
		if text += fmt.Sprintf(",(%d,%d,%d)", b.first, b.nodes, b.ranks); len(text) >= maxLength {
			return ""
		}
	}
	return text + ")"
}

// period returns the length of the first round over the nodes if all later rounds repeat it, and
// otherwise the number of ranks.
func period(nodeOf []int) int {
	n := 1
	for n < len(nodeOf) && nodeOf[n] >= nodeOf[n-1] {
		n++
	}
	for rank, node := range nodeOf {
		if node != nodeOf[rank%n] {
			return len(nodeOf)
		}
	}
	return n
}
