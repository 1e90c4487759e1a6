package taskfile

import "slices"

const inheritField = "inherit-files"

// resolveInheritance finds the steps that have inherit-files, but can never receive a file. It removes the field if
// it is the given default, and rejects it otherwise.
func (r *parser) resolveInheritance(tasks []Task, byDefault Value) error {
	anyHasOutputs := slices.ContainsFunc(tasks, hasOutputs)
	for i, t := range tasks {
		v, ok := t.Value(inheritField)
		if !ok || v.Texts[0] != "true" {
			continue
		}
		finally, isFinally := t.Value("finally")
		switch {
		case isFinally && finally.Texts[0] != "false" && anyHasOutputs:
		case slices.ContainsFunc(t.After, func(l Link) bool { return hasOutputs(tasks[l.Task]) }):
		case slices.ContainsFunc(t.Values, r.isOutsideDependency):
		case v.At == byDefault.At:
			tasks[i].Values = slices.DeleteFunc(t.Values, func(v Value) bool { return v.Field == inheritField })
			tasks[i].DropsInheritance = true
		default:
			const format = `%s has inherit-files, but no dependency has outputs: list the files in the step that writes them, as in outputs: ["*.csv"]`
			return v.At.errorf(format, t.Name)
		}
	}
	return nil
}

func hasOutputs(t Task) bool {
	_, ok := t.Value("outputs")
	return ok
}

// isOutsideDependency reports whether a value of a resolved task names tasks that were submitted earlier.
func (r *parser) isOutsideDependency(v Value) bool {
	f, _ := r.field(v.Field)
	return f.Kind == Tasks
}
