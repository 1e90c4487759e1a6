package conformance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func init() {
	for _, k := range submittedKinds {
		addRows(
			submitRow(k, "plain", "succeed", noOption).checkedFirst(),
			submitRow(k, "keyed", "succeed", withKey),
			submitRow(k, "unique", "succeed", withUnique).checkedFirst(), // A finished task frees its key.
			submitRow(k, "unique-running", "block", withUnique),
			submitRow(k, "debounced", "succeed", withDebounce).checkedFirst(),
		)
	}
	addRows(
		submitRow(plain, "key-for", "succeed", func(s *task.Spec) { s.Key, s.KeyFor = "key", task.Duration(time.Hour) }),
		submitRow(plain, "singleton", "succeed", func(s *task.Spec) { s.Name, s.Singleton = "only", true }).checkedFirst(),
		submitManyRow("plain", noOption).checkedFirst(),
		submitManyRow("keyed", withKey),
		submitManyRow("unique", withUnique).checkedFirst(),
		taskRow("submit-and-resolve", "ResolveSubmit", nil, submitAndResolve).checkedFirst(),
		joinOtherArrayRow(),
		stepOptionRow("step-unique", func(s *task.Spec) { s.Key, s.Unique = "step", true }),
		stepOptionRow("step-keyed", func(s *task.Spec) { s.Key = "step" }),
		stepOptionRow("step-gated", func(s *task.Spec) { s.Held, s.Delay = true, task.Duration(day) }),
		stepOptionRow("step-ordered", func(s *task.Spec) { s.OrderKey = "order" }),
		stepOptionRow("step-keyed", func(s *task.Spec) { s.Key = "step" }).repeatedLate(),
	)
	addRows(keyedStepsRows()...)
}

// taskRow returns a row that tests a method of [ops.Queue], and observes the tasks.
func taskRow(name, method string, prepare, do action, alreadyDone ...error) row {
	return row{name: name, covers: []string{"Queue." + method}, prepare: prepare, do: do, observe: observeTasks, alreadyDone: alreadyDone}
}

func (r row) checkedFirst() row {
	r.checkFirst = true
	return r
}

func withDebounce(s *task.Spec) {
	withUnique(s)
	s.Debounce = new(task.Debounce)
}

func submitRow(k kind, variant, behavior string, apply option) row {
	method := map[kind]string{plain: "Submit", array: "SubmitArray", workflow: "SubmitWorkflow"}[k]
	return taskRow(fmt.Sprintf("submit-%s-%s", k, variant), method, nil, func(ctx context.Context, c *caller) error {
		err := c.submitKind(ctx, k, functionSpec(behavior), apply)
		if err == nil && c.isHalfMade(c.t.Context(), c.id) {
			return fmt.Errorf("%w: %s is half made", errWrongAnswer, c.id)
		}
		return err
	})
}

func submitManyRow(variant string, apply option) row {
	return taskRow("submit-many-"+variant, "SubmitMany", nil, func(ctx context.Context, c *caller) error {
		specs := []task.Spec{functionSpec("succeed"), functionSpec("succeed")}
		for i := range specs {
			apply(&specs[i])
			if specs[i].Key != "" {
				specs[i].Key += fmt.Sprint(i)
			}
		}
		_, err := c.queue.SubmitMany(ctx, specs)
		return err
	})
}

// submitAndResolve is a submit that is interrupted while its reply is withheld.
func submitAndResolve(ctx context.Context, c *caller) error {
	impatient, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	_, err := c.queue.Submit(impatient, functionSpec("succeed"))
	unknown, isUnknown := errors.AsType[*submit.UnknownError](err)
	if !isUnknown {
		return err
	}
	created, err := c.queue.ResolveSubmit(ctx, unknown)
	if err == nil && len(created) == 0 {
		return errors.New("the task was not created")
	}
	return err
}

// joinOtherArrayRow follows an interrupted unique array with a different array, which cannot complete it.
func joinOtherArrayRow() row {
	r := submitRow(array, "unique-then-other", "block", withUnique)
	r.recover = func(ctx context.Context, c *caller) error {
		spec, values := twoElements(functionSpec("block"))
		withUnique(&spec)
		spec.Name = "other"
		_, err := c.queue.SubmitArray(ops.JoiningIf(ctx, true), spec, values)
		return err
	}
	return r
}

// stepOptionRow submits a unique workflow whose first step has an option that outlasts an interrupted submit.
func stepOptionRow(variant string, applyToStep option) row {
	return submitRow(workflow, variant, "succeed", func(s *task.Spec) {
		withUnique(s)
		applyToStep(&s.Workflow.Plan[0].Spec)
	}).checkedFirst()
}

func withStepKeys(s *task.Spec) {
	for i, step := range s.Workflow.Plan {
		s.Workflow.Plan[i].Spec.Key = step.Name
	}
}

// keyedStepsRows submits a workflow in which only the steps have idempotency keys.
func keyedStepsRows() []row {
	r := submitRow(workflow, "only-steps-keyed", "succeed", withStepKeys).checkedFirst()
	advised := r
	advised.recover = inOrder(cancelHalfMadeWorkflows, r.do)

	// A repeat without the advised "mw cancel" reuses the steps of the half-made workflow. It must not discard that
	// workflow, which may be different work whose client is only slow.
	unadvised := r
	unadvised.name, unadvised.directOnly = r.name+"-not-cancelled", true
	unadvised.exceptions = []exception{{points: "/zk-(outage|kill)@", violation: "the repeat leaves the state"}}
	return []row{advised, unadvised, r.repeatedLate()}
}

func cancelHalfMadeWorkflows(ctx context.Context, c *caller) (err error) {
	for _, t := range c.leftovers() {
		if t.Spec.Workflow != nil {
			err = errors.Join(err, ops.ControlOne(ctx, c.queue, ops.Cancel, t.ID))
		}
	}
	return err
}
