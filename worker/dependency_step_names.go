package worker

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// stepsSuffix is the suffix of the directory $MW_STEPS. It has the files of $MW_AFTER under the names
// of their steps. It is a separate directory, so that $MW_AFTER/* lists each result once.
const stepsSuffix = ".steps"

func stepsDirOf(afterDir string) string {
	return strings.TrimSuffix(afterDir, afterSuffix) + stepsSuffix
}

// stepsDir returns the attempt's $MW_STEPS, or "" if the task is not a step with dependencies.
func (a *attempt) stepsDir() string {
	if a.afterDir == "" || a.spec.StepOf == "" {
		return ""
	}
	if a.pooled.steps != nil {
		return a.pooled.steps.path
	}
	return stepsDirOf(a.afterDir)
}

// removeAfterDir removes a $MW_AFTER directory and its $MW_STEPS.
func (d *directory) removeAfterDir(afterDir string) {
	d.removeTree(afterDir)
	d.removeTree(stepsDirOf(afterDir))
}

// linkSteps fills the empty directory dir with a hard link to each file that [dependencyReader.write]
// has written. The files of an array go into a subdirectory.
func (d dependencyReader) linkSteps(ctx context.Context, dir string, after []task.After, owner *account.Account) error {
	names, err := d.stepNames(ctx, after)
	if err != nil {
		return err
	}
	files, err := os.ReadDir(d.dir)
	if err != nil {
		return err
	}
	var made []string
	for _, f := range files {
		id, element, isElement := strings.Cut(f.Name(), ".")
		step, ok := names[task.ID(id)]
		if !ok {
			continue
		}
		link := filepath.Join(dir, step.file)
		if isElement || step.isArray {
			if err := os.Mkdir(link, 0o700); err == nil {
				made = append(made, link)
			} else if !errors.Is(err, fs.ErrExist) {
				return err
			}
			link = filepath.Join(link, cmp.Or(element, workflow.NoResultsFile))
		}
		if err := os.Link(filepath.Join(d.dir, f.Name()), link); err != nil {
			return err
		}
	}
	for _, path := range append(made, dir) { // transfer dir last, because its owner can replace its entries
		err = errors.Join(err, owner.Own(path))
	}
	return err
}

// A stepName is the entry of a dependency in $MW_STEPS.
type stepName struct {
	file    string
	isArray bool // also true for a fan-out without items
}

// stepNames reads the names of the dependencies. If two have the same name, the later dependency keeps
// it, because the steps of the same workflow come last.
func (d dependencyReader) stepNames(ctx context.Context, after []task.After) (map[task.ID]stepName, error) {
	found, err := async.Map(ctx, maxResultReads, after, func(ctx context.Context, a task.After) (stepName, error) {
		spec, err := d.ReadSpec(ctx, a.Task)
		return stepName{workflow.FileName(cmp.Or(spec.Step, spec.Name)), spec.Array != nil || spec.AwaitsItems()}, err
	})
	if err != nil {
		return nil, err
	}
	names, taken := make(map[task.ID]stepName), map[string]bool{"": true}
	for i, a := range slices.Backward(after) {
		if name := found[i]; !taken[name.file] {
			names[a.Task], taken[name.file] = name, true
		}
	}
	return names, nil
}
