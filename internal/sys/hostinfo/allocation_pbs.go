package hostinfo

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"
)

// pbs supports OpenPBS, PBS Professional and Torque.
func (s source) pbs() (Allocation, error) {
	id := s.getenv("PBS_JOBID")
	l := Allocation{Job: "PBS job " + id, CPUs: int(min(cmp.Or(s.number("NCPUS"), s.number("PBS_NUM_PPN")), 1<<16))}
	out, err := s.run("qstat", "-f", id)
	if err != nil {
		// Torque exports the limit, but not the start of the job.
		if seconds := s.number("PBS_WALLTIME"); seconds > 0 && s.number("PBS_NUM_PPN") > 0 {
			l.End = s.now.Add(time.Duration(seconds) * time.Second)
		}
		return l, err
	}
	attributes := make(map[string]string)
	for line := range strings.Lines(out) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), " = "); ok {
			attributes[name] = value
		}
	}
	if len(attributes) == 0 {
		return l, errors.New("qstat printed no job attributes")
	}
	l.Memory = parsePBSSize(attributes["Resource_List.mem"]) / max(1, parseNumber(attributes["Resource_List.nodect"]))
	if limit, ok := parseClock(attributes["Resource_List.walltime"]); ok {
		used, _ := parseClock(attributes["resources_used.walltime"]) // PBS updates it only periodically
		if start, err := time.ParseInLocation(time.ANSIC, cmp.Or(attributes["stime"], attributes["start_time"]), s.now.Location()); err == nil {
			used = max(used, s.now.Sub(start))
		}
		l.End = s.now.Add(limit - used)
	}
	return l, nil
}

// parsePBSSize parses a size such as "8gb". It returns 0 for any other text.
func parsePBSSize(text string) int64 {
	text, shift := strings.TrimSuffix(strings.ToLower(text), "b"), 0
	for i, prefix := range []string{"k", "m", "g", "t"} {
		if digits, ok := strings.CutSuffix(text, prefix); ok {
			text, shift = digits, 10*(i+1)
			break
		}
	}
	n, err := strconv.ParseUint(text, 10, 52-shift)
	if err != nil {
		return 0
	}
	return int64(n) << shift
}
