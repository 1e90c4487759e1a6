package jobscript

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// pbsOptions describes qsub of PBS Professional and Torque.
var pbsOptions = dialect{mark: pbsMark, switches: "-h -V -I -z -X -f -n -x", translate: (*jobBuilder).readPBS, finish: (*jobBuilder).finishPBS}

// pbsEquivalents maps the options whose value needs no conversion to sbatch's options.
var pbsEquivalents = map[string]string{
	"-A": "account", "-P": "account", "-N": "job-name", "-M": "mail-user", "-J": "array", "-t": "array", "-d": "chdir", "-w": "chdir",
}

func (j *jobBuilder) readPBS(name, value string) (bool, error) {
	if option := pbsEquivalents[name]; option != "" {
		return j.apply(option, value)
	}
	switch name {
	case "-V": // sbatch exports the whole environment by default
		j.All = true
		return true, nil
	case "-v":
		j.Export = append(j.Export, splitExports(value)...)
		return true, nil
	case "-h":
		return j.apply("hold", nil)
	case "-n":
		return j.apply("exclusive", nil)
	case "-q":
		queue, _, _ := strings.Cut(value, "@")
		if queue == "" {
			return false, nil
		}
		return j.apply("partition", queue)
	case "-o":
		return j.apply("output", pbsPath(value, "o"))
	case "-e":
		return j.apply("error", pbsPath(value, "e"))
	case "-j":
		j.pbsJoin = value
		return true, nil
	case "-m":
		return j.apply("mail-type", strings.NewReplacer("a", "FAIL,", "b", "BEGIN,", "e", "END,", "n", "NONE,").Replace(value))
	case "-r":
		return j.apply(map[bool]string{true: "requeue", false: "no-requeue"}[value == "y"], nil)
	case "-p":
		priority, err := strconv.Atoi(value)
		if err != nil {
			return true, fmt.Errorf("%q: want a number", value)
		}
		return j.apply("nice", -priority)
	case "-a":
		return true, errors.New("a start time is not supported: use #SBATCH --begin")
	case "-I":
		return true, errors.New("interactive jobs are not supported in a script: use srun --pty")
	case "-W":
		if dependency, ok := strings.CutPrefix(value, "depend="); ok {
			return j.apply("dependency", strings.ReplaceAll(dependency, "array:", ":"))
		}
		if mask, ok := strings.CutPrefix(value, "umask="); ok && mask != "" && strings.Trim(mask, "01234567") == "" {
			j.umask = mask
			return true, nil
		}
	case "-l":
		for resource := range strings.SplitSeq(value, ",") {
			if known, err := j.readPBSResource(resource); err != nil {
				return true, err
			} else if !known && resource != "" {
				j.ignoreForeign(pbsMark, name, resource)
			}
		}
		return true, nil
	}
	return false, nil
}

// pbsPath converts [HOST:]PATH to a file name pattern. A directory gets PBS's default file name.
func pbsPath(value, stream string) string {
	if host, path, ok := strings.Cut(value, ":"); ok && !strings.Contains(host, "/") {
		value = path
	}
	if value == "." || value == ".." || strings.HasSuffix(value, "/") {
		value = strings.TrimSuffix(value, "/") + "/$PBS_JOBNAME." + stream + "$PBS_JOBID"
	}
	return strings.NewReplacer("$PBS_JOBID", "%j", "${PBS_JOBID}", "%j", "$PBS_JOBNAME", "%x", "${PBS_JOBNAME}", "%x", "$USER", "%u", "${USER}", "%u",
		"$PBS_O_WORKDIR", ".", "${PBS_O_WORKDIR}", ".", "$PBS_ARRAYID", "%a", "${PBS_ARRAYID}", "%a", "^array_index^", "%a").Replace(value)
}

// finishPBS joins the output streams, and gives each array element its own files, as PBS does.
func (j *jobBuilder) finishPBS() {
	switch j.pbsJoin {
	case "oe":
		j.Error = ""
	case "eo":
		j.Output, j.Error = cmp.Or(j.Error, j.Output), ""
	}
	for _, file := range []*string{&j.Output, &j.Error} {
		if j.has("array") && *file != "" && *file != "/dev/null" && !strings.Contains(*file, "%a") && !strings.Contains(*file, "%j") {
			*file += "-%a"
		}
	}
}

// readPBSResource applies one entry of -l, such as walltime=1:00:00 or nodes=2:ppn=8.
func (j *jobBuilder) readPBSResource(resource string) (bool, error) {
	name, value, _ := strings.Cut(resource, "=")
	switch name {
	case "walltime":
		switch fields := strings.Split(value, ":"); len(fields) {
		case 1: // seconds
			value = "0:" + value
		case 4:
			value = strings.Replace(value, ":", "-", 1)
		}
		return j.apply("time", value)
	case "mem":
		return j.apply("mem", pbsSize(value))
	case "pmem":
		return j.apply("mem-per-cpu", pbsSize(value))
	case "ncpus":
		return j.apply("mincpus", value)
	case "procs", "mppwidth":
		return j.apply("ntasks", value)
	case "ppn", "mpiprocs":
		return j.apply("ntasks-per-node", value)
	case "ngpus", "gpus":
		return j.apply("gpus-per-node", value)
	case "host":
		return j.apply("nodelist", value)
	case "feature":
		return j.apply("constraint", value)
	case "place":
		if strings.Contains(value, "excl") {
			return j.apply("exclusive", nil)
		}
	case "nodes", "select":
		return true, j.readPBSChunk(name, value)
	}
	return false, nil
}

// readPBSChunk applies a request for several equal nodes, such as 2:ncpus=8:mem=4gb.
func (j *jobBuilder) readPBSChunk(name, value string) error {
	if strings.Contains(value, "+") {
		return errors.New("nodes of different sizes (+) are not supported")
	}
	for i, part := range strings.Split(value, ":") {
		known, err := false, error(nil)
		switch {
		case strings.Contains(part, "="):
			known, err = j.readPBSResource(part)
		case i > 0:
			known, err = j.apply("constraint", strings.TrimPrefix(j.features+"&"+part, "&"))
		case strings.Trim(part, "0123456789") == "":
			known, err = j.apply("nodes", part)
		default:
			known, err = j.apply("nodelist", part)
		}
		if err != nil {
			return err
		}
		if !known {
			j.ignoreForeign(pbsMark, "-l", name+":"+part)
		}
	}
	return nil
}

// pbsSize converts a size whose default unit is the byte.
func pbsSize(value string) string {
	if bytes, err := strconv.ParseUint(strings.TrimSuffix(strings.ToLower(value), "b"), 10, 62); err == nil {
		return fmt.Sprintf("%dK", (bytes+1023)/1024)
	}
	return value
}
