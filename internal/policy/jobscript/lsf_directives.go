package jobscript

import (
	"errors"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// lsfOptions describes bsub of LSF.
var lsfOptions = dialect{mark: lsfMark, switches: "-x -B -N -H -r -rn -K -I -Ip -Is", translate: (*jobBuilder).readLSF, finish: func(*jobBuilder) {}}

// lsfEquivalents maps the options whose value needs no conversion to sbatch's options.
var lsfEquivalents = map[string]string{
	"-P": "account", "-cwd": "chdir", "-u": "mail-user", "-M": "mem-per-cpu", "-nnodes": "nodes",
}

var (
	lsfArray       = lazyregexp.New(`^(.*)\[([^\]]*)\](%\d+)?$`)
	lsfRequirement = lazyregexp.New(`span\[(hosts|ptile)=(\d+)\]|rusage\[(mem)=(\d+[KMGT]?B?)\]`)
	lsfGPUs        = lazyregexp.New(`(?:^|:)num=(\d+)`)
)

func (j *jobBuilder) readLSF(name, value string) (bool, error) {
	if option := lsfEquivalents[name]; option != "" {
		return j.apply(option, value)
	}
	path := strings.NewReplacer("%J", "%A", "%I", "%a").Replace(value)
	switch name {
	case "-J":
		if match := lsfArray().FindStringSubmatch(value); match != nil {
			if _, err := j.apply("array", match[2]+match[3]); err != nil {
				return true, err
			}
			value = match[1]
		}
		return j.apply("job-name", value)
	case "-q":
		return j.apply("partition", strings.Join(strings.Fields(value), ","))
	case "-o", "-oo":
		j.Append = name == "-o"
		return j.apply("output", path)
	case "-e", "-eo":
		return j.apply("error", path)
	case "-i":
		return j.apply("input", path)
	case "-n":
		least, _, _ := strings.Cut(value, ",")
		return j.apply("ntasks", least)
	case "-W":
		if strings.Count(value, ":") == 1 { // hours and minutes
			value += ":00"
		}
		return j.apply("time", value)
	case "-m": // any of these hosts
		return j.apply("constraint", "node="+strings.Join(strings.Fields(value), "|node="))
	case "-x":
		return j.apply("exclusive", nil)
	case "-H":
		return j.apply("hold", nil)
	case "-N":
		return j.apply("mail-type", "END")
	case "-r":
		return j.apply("requeue", nil)
	case "-rn":
		return j.apply("no-requeue", nil)
	case "-gpu":
		count := "1"
		if match := lsfGPUs().FindStringSubmatch(value); match != nil {
			count = match[1]
		}
		if rest := strings.Trim(lsfGPUs().ReplaceAllString(value, ""), ":-"); rest != "" {
			j.ignoreForeign(lsfMark, name, rest)
		}
		return j.apply("gpus-per-node", count)
	case "-R":
		return true, j.readLSFRequirements(value)
	case "-w", "-b":
		return true, errors.New("dependencies and start times are not supported: use #SBATCH --dependency or --begin")
	case "-I", "-Ip", "-Is":
		return true, errors.New("interactive jobs are not supported in a script: use srun --pty")
	}
	return false, nil
}

// readLSFRequirements applies the common parts of -R, such as "span[hosts=1] rusage[mem=4000]".
func (j *jobBuilder) readLSFRequirements(value string) error {
	for _, match := range lsfRequirement().FindAllStringSubmatch(value, -1) {
		option := map[string]string{"hosts": "nodes", "ptile": "ntasks-per-node", "mem": "mem-per-cpu"}[match[1]+match[3]]
		if _, err := j.apply(option, match[2]+match[4]); err != nil {
			return err
		}
	}
	if rest := strings.TrimSpace(lsfRequirement().ReplaceAllString(value, "")); rest != "" {
		j.ignoreForeign(lsfMark, "-R", rest)
	}
	return nil
}
