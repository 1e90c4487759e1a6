package jobscript

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// This file translates sbatch options into flags of "mw submit".

// maxCount limits the numbers of nodes, tasks, CPUs and GPUs, so that their products cannot overflow.
const maxCount = 1_000_000

// featureCount matches the number of nodes after a feature, as in gpu*2.
var featureCount = lazyregexp.New(`\*\d+`)

func noEffect(*jobBuilder, string) error { return nil }

func toFlag(name string) func(*jobBuilder, string) error {
	return func(j *jobBuilder, value string) error {
		j.setFlag(name, value)
		return nil
	}
}

func toSwitch(name string) func(*jobBuilder, string) error {
	return func(j *jobBuilder, _ string) error {
		j.setFlag(name, "true")
		return nil
	}
}

func toText(field func(*jobBuilder) *string) func(*jobBuilder, string) error {
	return func(j *jobBuilder, value string) error {
		if strings.EqualFold(value, "none") {
			value = "/dev/null"
		}
		if value == "" {
			j.ignore("an empty file name", "")
		}
		*field(j) = value
		return nil
	}
}

func toNumber(field func(*jobBuilder) *int) func(*jobBuilder, string) error {
	return func(j *jobBuilder, value string) error {
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 || n > maxCount {
			return fmt.Errorf("%q: want a positive integer", value)
		}
		*field(j), j.processLine = n, j.line
		return nil
	}
}

func toGPUs(field func(*jobBuilder) *int) func(*jobBuilder, string) error {
	return func(j *jobBuilder, value string) (err error) {
		*field(j), err = readGPUs(j, value)
		return err
	}
}

func toSize(field func(*jobBuilder) *size) func(*jobBuilder, string) error {
	return func(j *jobBuilder, value string) (err error) {
		j.memory, j.perCPU, j.perGPU = size{}, size{}, size{}
		*field(j), err = parseSize(value)
		j.memoryLine = j.line
		return err
	}
}

func (j *jobBuilder) readOpenMode(value string) error {
	switch value {
	case "append", "a":
		j.Append = true
	case "truncate", "t":
		j.Append = false
	default:
		return errors.New("want append or truncate")
	}
	return nil
}

// readPartition maps --partition to a queue. It uses the first partition of a list, because a task
// belongs to one queue. The sbatch command may choose another when it submits the job.
func (j *jobBuilder) readPartition(value string) error {
	first, rest, _ := strings.Cut(value, ",")
	if rest != "" && !j.isSbatch {
		j.ignore("partition", rest)
	}
	j.setFlag("queue", first)
	return nil
}

// readDependency applies --dependency, with a value such as afterok:41:42,singleton.
func (j *jobBuilder) readDependency(value string) error {
	j.clearFlags("after", "after-any", "after-failed", "after-each")
	if j.Singleton = false; value == "" {
		return nil
	}
	if strings.Contains(value, "?") {
		return errors.New("any-of dependencies (?) are not supported: a task waits for all of its dependencies")
	}
	for part := range strings.SplitSeq(value, ",") {
		kind, ids, named := strings.Cut(part, ":")
		if part == "singleton" {
			j.Singleton = true
			continue
		}
		if _, err := strconv.Atoi(part); err == nil { // sbatch treats a bare job ID as afterany
			kind, ids, named = "afterany", part, true
		}
		flag := map[string]string{"afterok": "after", "afterany": "after-any", "afternotok": "after-failed", "aftercorr": "after-each"}[kind]
		if flag == "" {
			return fmt.Errorf("%q: unsupported dependency type: want afterok, afterany, afternotok, aftercorr or singleton", part)
		}
		if !named || ids == "" {
			return fmt.Errorf("%q lacks a task ID", part)
		}
		if strings.Contains(ids, "$") {
			return fmt.Errorf("%q: variables are not expanded in #SBATCH lines: pass the ID on the command line, as in mw submit --%s 42 --script", part, flag)
		}
		if strings.Contains(ids, "_") {
			return fmt.Errorf("%q: a dependency on one element of an array is not supported: name the whole array, or use aftercorr", part)
		}
		j.Flags = append(j.Flags, Flag{flag, strings.ReplaceAll(ids, ":", ","), j.line})
	}
	return nil
}

// toResources parses --gres, as in gpu:a100:2,license:1, or --licenses, as in matlab:2.
func toResources(field func(*jobBuilder) *[]Flag) func(*jobBuilder, string) error {
	return func(j *jobBuilder, value string) error {
		*field(j) = nil
		for part := range strings.SplitSeq(value, ",") {
			fields := strings.Split(strings.TrimPrefix(strings.TrimPrefix(part, "gres/"), "gres:"), ":")
			name, count := fields[0], 1
			if last := fields[len(fields)-1]; len(fields) > 1 {
				if n, err := strconv.Atoi(last); err == nil {
					count = n
					fields = fields[:len(fields)-1]
				}
			}
			switch {
			case name == "" || len(fields) > 2 || count < 0:
				return fmt.Errorf("%q: want NAME, NAME:COUNT or NAME:TYPE:COUNT", part)
			case name == "gpu":
				j.gpusPerNode, j.gpuLine = min(count, maxCount), j.line
				j.readGPUType(fields[1:], count)
				continue
			case !strings.EqualFold(name, "none") && count > 0:
				*field(j) = append(*field(j), Flag{"need", fmt.Sprintf("%s=%d", name, count), j.line})
			}
			if len(fields) == 2 {
				j.ignore("type", fields[1])
			}
		}
		return nil
	}
}

// readGPUs parses a GPU count with an optional type, such as a100:2 or 2.
func readGPUs(j *jobBuilder, value string) (int, error) {
	fields := strings.Split(value, ":")
	n, err := strconv.Atoi(fields[len(fields)-1])
	if err != nil || n < 0 || n > maxCount || len(fields) > 2 {
		return 0, fmt.Errorf("%q: want a number of GPUs", value)
	}
	j.readGPUType(fields[:len(fields)-1], n)
	j.gpuLine = j.line
	return n, nil
}

// readGPUType applies the optional type of a GPU request. The sbatch command treats it as a label.
func (j *jobBuilder) readGPUType(types []string, count int) {
	switch j.gpuType = ""; {
	case len(types) == 0 || count == 0:
	case j.isSbatch:
		j.gpuType = types[0]
	default:
		j.ignore("type", types[0])
	}
}

// readNodes applies --nodes. It uses the minimum of a range.
func readNodes(j *jobBuilder, value string) error {
	least, _, _ := strings.Cut(value, "-")
	n, err := strconv.Atoi(least)
	if err != nil || n < 0 || n > maxCount {
		return fmt.Errorf("%q: want a number", value)
	}
	j.nodes, j.processLine = max(n, 1), j.line
	return nil
}

func (j *jobBuilder) readExclusive(value string) error {
	switch value {
	case "", "exclusive":
		j.setFlag("exclusive", "true")
	case "user", "mcs", "topo":
		j.ignore("exclusive", value)
	default:
		return fmt.Errorf("%q: want no value, user or mcs", value)
	}
	return nil
}

// readSignal applies --signal, with a value such as B:USR1@90. Without B, the signal goes to the
// programs that srun started.
func (j *jobBuilder) readSignal(value string) error {
	target := records.SignalSteps
	if prefix, rest, ok := strings.Cut(value, ":"); ok {
		if strings.Trim(prefix, "BRbr") != "" {
			return fmt.Errorf("%q: want [B:]SIGNAL[@SECONDS]", value)
		}
		if value = rest; strings.ContainsAny(prefix, "Bb") {
			target = records.SignalMain
		}
	}
	value = target + ":" + value
	j.setFlag("signal", value)
	_, err := task.ParseSignal(value)
	return err
}

// readArray applies --array. It spells out the ranges with a step that occur in a list.
func (j *jobBuilder) readArray(value string) error {
	list, limit, _ := strings.Cut(strings.NewReplacer("[", "", "]", "").Replace(value), "%")
	parts := strings.Split(strings.TrimSuffix(list, ","), ",")
	for i, part := range parts {
		if a, err := task.ParseArray(part); err == nil && a.Step > 1 && len(parts) > 1 && a.Count <= 1000 {
			numbers := make([]string, a.Count)
			for k := range numbers {
				numbers[k] = strconv.Itoa(a.Number(k))
			}
			parts[i] = strings.Join(numbers, ",")
		}
	}
	if list = strings.Join(parts, ","); limit != "" && limit != "0" {
		list += "%" + limit
	}
	j.setFlag("array", list)
	return nil
}

// readMail applies --mail-type. As in sbatch, the types of repeated options add up.
func (j *jobBuilder) readMail(value string) error {
	j.mailLine = j.line
	for kind := range strings.SplitSeq(strings.ToUpper(value), ",") {
		switch kind {
		case "ALL":
			j.mailBegin, j.mailDone, j.mailFail = true, true, true
		case "BEGIN":
			j.mailBegin = true
		case "END":
			j.mailDone, j.mailFail = true, true
		case "FAIL", "TIME_LIMIT":
			j.mailFail = true
		case "NONE":
			j.mailBegin, j.mailDone, j.mailFail = false, false, false
		case "":
		default:
			j.ignore("mail-type", kind)
		}
	}
	return nil
}

func (j *jobBuilder) readExport(value string) error {
	j.Export, j.All, j.Unsaid = nil, false, false
	for _, name := range splitExports(value) {
		switch {
		case strings.EqualFold(name, "ALL"):
			j.All = true
		case strings.EqualFold(name, "NONE"), strings.EqualFold(name, "NIL"), name == "":
		default:
			j.Export = append(j.Export, name)
		}
	}
	return nil
}

// splitExports splits a list at the commas outside quotes. As in sbatch, only quotes around a whole
// entry are removed.
func splitExports(list string) (entries []string) {
	start, quote := 0, byte(0)
	for i := 0; i <= len(list); i++ {
		switch {
		case i == len(list) || list[i] == ',' && quote == 0:
			entry := list[start:i]
			if n := len(entry); n >= 2 && entry[0] == entry[n-1] && strings.ContainsAny(entry[:1], `"'`) {
				entry = entry[1 : n-1]
			}
			entries, start = append(entries, entry), i+1
		case list[i] == quote:
			quote = 0
		case quote == 0 && (list[i] == '"' || list[i] == '\''):
			quote = list[i]
		}
	}
	return entries
}

func (j *jobBuilder) readDir(value string) error {
	if !path.IsAbs(value) {
		value = path.Join(j.caller.Dir, value)
	}
	j.setFlag("dir", value)
	return nil
}

// readNice maps --nice to a priority. A nice value of 100, the default for a bare --nice, lowers
// the priority by one level.
func (j *jobBuilder) readNice(value string) error {
	n := 100
	if value != "" {
		var err error
		if n, err = strconv.Atoi(value); err != nil {
			return fmt.Errorf("%q: want a number", value)
		}
	}
	level := min(max(-n/100, -100), 100)
	if level == 0 && n != 0 {
		level = map[bool]int{true: -1, false: 1}[n > 0]
	}
	j.setFlag("priority", strconv.Itoa(level))
	return nil
}

// A size is an amount of memory in the unit K, M, G or T.
type size struct {
	n    int
	unit string
}

// parseSize parses a size such as 4G. The default unit is M.
func parseSize(text string) (size, error) {
	digits := strings.TrimRight(strings.ToUpper(text), "KMGTB")
	unit := strings.TrimSuffix(strings.ToUpper(text[len(digits):]), "B")
	n, err := strconv.Atoi(digits)
	if err != nil || n < 0 || n > 1e12 || len(unit) > 1 {
		return size{}, fmt.Errorf("%q: want a size such as 4G or, in megabytes, 4000", text)
	}
	return size{n, cmp.Or(unit, "M")}, nil
}

func (s size) times(n int) size { return size{s.n * min(n, math.MaxInt/max(s.n, 1)), s.unit} }

func (s size) String() string { return strconv.Itoa(s.n) + s.unit }

// readTimeLimit applies --time, which sbatch rounds up to whole minutes.
func (j *jobBuilder) readTimeLimit(value string) error {
	d, err := parseTimeLimit(value)
	if err != nil {
		return err
	}
	j.clearFlags("timeout")
	if d > 0 {
		j.setFlag("timeout", d.String())
	}
	return nil
}

// parseTimeLimit parses Slurm's duration formats: 90, 90:30, 1:30:00, 2-12, 2-12:30 and 2-12:30:00.
// It returns 0 for no limit.
func parseTimeLimit(text string) (time.Duration, error) {
	invalid := fmt.Errorf("%q: want minutes, minutes:seconds, hours:minutes:seconds, days-hours, days-hours:minutes or days-hours:minutes:seconds", text)
	switch strings.ToUpper(text) {
	case "INFINITE", "UNLIMITED", "-1":
		return 0, nil
	}
	days, clock, withDays := strings.Cut(text, "-")
	units := []time.Duration{time.Minute, time.Second}
	if !withDays {
		days, clock = "0", text
	}
	fields := strings.Split(clock, ":")
	if withDays || len(fields) == 3 {
		units = []time.Duration{time.Hour, time.Minute, time.Second}
	}
	if len(fields) > len(units) {
		return 0, invalid
	}
	total := 0.0 // in seconds; a float is used because it cannot overflow
	for i, field := range append([]string{days}, fields...) {
		n, err := strconv.ParseUint(field, 10, 32)
		if err != nil {
			return 0, invalid
		}
		unit := 24 * time.Hour
		if i > 0 {
			unit = units[i-1]
		}
		total += float64(n) * unit.Seconds()
	}
	minutes := math.Ceil(total / 60)
	if minutes > 100*365*24*60 {
		return 0, errors.New("the time limit exceeds 100 years")
	}
	return time.Duration(minutes) * time.Minute, nil
}

// readBegin applies --begin, with values such as now+1hour, 16:00, tomorrow or 2027-01-20T12:34.
func (j *jobBuilder) readBegin(value string) error {
	j.clearFlags("at", "in")
	if rest, ok := strings.CutPrefix(value, "now"); ok {
		if rest == "" {
			return nil
		}
		d, err := parseDelay(rest)
		if err == nil {
			j.setFlag("in", d.String())
		}
		return err
	}
	at := value
	if t, err := time.Parse("01/02/06", value); err == nil {
		at = t.Format(time.DateOnly)
	} else if t, err := time.Parse("010206", value); err == nil {
		at = t.Format(time.DateOnly)
	}
	if clock := map[string]string{
		"midnight": "00:00", "noon": "12:00", "fika": "15:00", "teatime": "16:00", "tomorrow": "tomorrow 00:00", "today": "today 00:00",
	}[value]; clock != "" {
		at = clock
	}
	j.setFlag("at", at)
	return nil
}

// parseDelay parses the offset after "now", such as +60 or +1hour.
func parseDelay(text string) (time.Duration, error) {
	invalid := fmt.Errorf("%q: want a time such as 16:00, 2027-01-20T12:34 or now+1hour", "now"+text)
	text, ok := strings.CutPrefix(strings.TrimSpace(text), "+")
	text = strings.TrimSpace(text)
	digits := len(text) - len(strings.TrimLeft(text, "0123456789"))
	n, err := strconv.ParseUint(text[:digits], 10, 31)
	if !ok || err != nil {
		return 0, invalid
	}
	unit := strings.TrimSuffix(strings.TrimSpace(text[digits:]), "s")
	length := map[string]time.Duration{
		"": time.Second, "second": time.Second, "minute": time.Minute, "hour": time.Hour, "day": 24 * time.Hour, "week": 7 * 24 * time.Hour,
	}[unit]
	if length == 0 || n > uint64(math.MaxInt64/length) {
		return 0, invalid
	}
	return time.Duration(n) * length, nil
}
