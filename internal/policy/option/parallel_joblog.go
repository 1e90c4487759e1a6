package option

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// JobLogHeader is the first line of a job log.
const JobLogHeader = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n"

const jobLogFields = 9

// A LoggedJob is one line of a job log.
type LoggedJob struct {
	Seq          int // counts from 1
	Host         string
	Started      time.Time
	Took         time.Duration
	Received     int64 // bytes of output
	Exit, Signal int
	Command      string
}

// Succeeded reports whether the job exited with 0.
func (j LoggedJob) Succeeded() bool { return j.Exit == 0 && j.Signal == 0 }

// Line returns the job's line. As in GNU parallel, NUL bytes replace the newlines in the command.
func (j LoggedJob) Line() string {
	return fmt.Sprintf("%d\t%s\t%.3f\t%10.3f\t0\t%d\t%d\t%d\t%s\n", j.Seq, j.Host, float64(j.Started.UnixMilli())/1000, j.Took.Seconds(),
		j.Received, j.Exit, j.Signal, strings.ReplaceAll(j.Command, "\n", "\x00"))
}

// ReadJobLog returns the last line of each job, by Seq. It fills in only Seq, Exit, Signal and
// Command. The size result is the length of the complete lines: an interrupted write can leave an
// incomplete line at the end, which is ignored.
func ReadJobLog(r io.Reader) (jobs map[int]LoggedJob, size int64, err error) {
	jobs = make(map[int]LoggedJob)
	lines := bufio.NewReader(r)
	for n := 1; ; n++ {
		line, err := lines.ReadString('\n')
		if err != nil && err != io.EOF {
			return nil, 0, err
		}
		if n == 1 && !strings.HasPrefix(strings.TrimPrefix(line, "\uFEFF"), "Seq\t") && !strings.HasPrefix("Seq\t", line) {
			return nil, 0, errors.New("line 1 is not the header of a job log")
		}
		if err == io.EOF {
			return jobs, size, nil
		}
		size += int64(len(line))
		line = strings.TrimRight(line, "\r\n")
		if n == 1 || line == "" || strings.HasPrefix(line, "Seq\t") {
			continue
		}
		j, ok := parseJob(line)
		if !ok {
			return nil, 0, fmt.Errorf("line %d is not a line of a job log", n)
		}
		jobs[j.Seq] = j
	}
}

func parseJob(line string) (j LoggedJob, ok bool) {
	fields := strings.SplitN(line, "\t", jobLogFields)
	if len(fields) < jobLogFields {
		return j, false
	}
	for i, to := range map[int]*int{0: &j.Seq, 6: &j.Exit, 7: &j.Signal} {
		var err error
		if *to, err = strconv.Atoi(fields[i]); err != nil {
			return j, false
		}
	}
	j.Command = strings.ReplaceAll(fields[8], "\x00", "\n")
	return j, true
}

// SameCommand reports whether two logged commands are equal, apart from quoting and spacing.
func SameCommand(a, b string) bool {
	plain := strings.NewReplacer(`'`, "", `"`, "", `\`, "", " ", "")
	return plain.Replace(a) == plain.Replace(b)
}
