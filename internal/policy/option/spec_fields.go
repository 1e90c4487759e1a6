package option

import (
	"reflect"
	"slices"

	"github.com/mwqueue/mw/task"
)

// A Field describes a field of [task.Spec], by its Go name.
type Field struct {
	Name   string
	Traits Traits
}

// Traits is a set of rules about a field. Stored seals and key digests depend on Unsealed and Ambient.
type Traits uint

// Private is the default: callers can set the field, only the owner can read it, the seal covers it, and
// a rerun keeps it.
const Private Traits = 0

// The exceptions from the default.
const (
	Public   Traits = 1 << iota // Every viewer may read the field.
	Argument                    // The field states what the task runs, so a viewer token for the owner may read it.
	Managed                     // Only mw sets the field, so the API rejects a spec that has it.
	Unsealed                    // The first part of a seal does not cover the field.
	FirstRun                    // A rerun or a copy of the task does not keep the field.
	Ambient                     // The digest of an idempotency key omits the field.
	RawText                     // The general check for NUL bytes and invalid UTF-8 skips the field.
)

// Is reports whether the field has any of the traits.
func (f Field) Is(traits Traits) bool { return f.Traits&traits != 0 }

// In returns the field of a spec.
func (f Field) In(s *task.Spec) reflect.Value { return reflect.ValueOf(s).Elem().FieldByName(f.Name) }

// Fields returns all fields of a spec.
func Fields() []Field {
	fields := slices.Clone(otherFields)
	for i := range Table {
		if f := Table[i].Field; f.Name != "" {
			fields = append(fields, f)
		}
	}
	return fields
}

// otherFields lists the fields that belong to several options, or to none.
var otherFields = []Field{
	{"Shell", Argument},
	{"Argv", Argument},
	{"Payload", Argument},
	{"Inputs", Private},
	{"Uploads", Unsealed | Ambient},
	{"PathPrefix", RawText | Ambient},
	{"AttachKey", RawText},
	{"EncryptedEnv", Private}, // It decrypts only for the owner and the command that it was made for.
	{"DirID", Unsealed | RawText | Ambient},
	{"Array", Public},
	{"Workflow", Public},                  // The API hides its content.
	{"Owner", Public | RawText | Ambient}, // Submitting overwrites the owner.
	{"Parent", Public | Ambient},
	{"Ancestors", Public | Unsealed | Ambient},
	{"Depth", Public | Ambient},
	{"Needs", Public | Unsealed},
	{"After", Public | Unsealed},
	{"AfterSchedules", Public | RawText},
	{"WaitTimeout", Public | Unsealed},
	{"Singleton", Public | Unsealed | Ambient},
	{"Requires", Public | Unsealed},
	{"Debounce", Public | Unsealed | FirstRun}, // Submitting overwrites its references to other tasks.
	{"WorkflowTimeout", Public | Unsealed},
	{"EachJobs", Public | Unsealed},
	{"EachMaxFails", Public | Unsealed},
	{"Teardown", Public | Unsealed | Ambient},
	{"Overrides", Unsealed | Ambient},
	{"Version", Public},
	{"RunWith", Argument},
	{"ItemFormat", Public},
	{"ResultRequired", Public | Unsealed},
	{"ItemIn", Private},
	{"OptionalSecrets", Private},
	{"DelayAfter", Public | Unsealed},

	{"IfMet", Managed | Public | Unsealed | FirstRun | Ambient},
	{"Seal", Managed | Unsealed | RawText},
	{"Edited", Managed | Unsealed}, // Its digest depends on private fields.
	{"Control", Managed | Public},
	{"Task", Managed | Public},
	{"Schedule", Managed | Public},
	{"HookOf", Managed | Public | RawText},
	{"ScheduledAt", Managed | Public | Unsealed},
	{"Behind", Managed | Public | Unsealed | FirstRun | RawText | Ambient},
	{"BehindOlder", Managed | Public | Unsealed | FirstRun | Ambient},
	{"StepOf", Managed | Public | Unsealed | RawText},
	{"Step", Managed | Public | Unsealed},
	{"HeldWith", Managed | Public | Unsealed | FirstRun | RawText},
	{"RetryOf", Managed | Public | Unsealed | RawText},
	{"RetryRoot", Managed | Public | Unsealed | RawText},
	{"Journal", Managed | Public | Unsealed | FirstRun | Ambient | RawText},
	{"RetryPartial", Managed | Public | Unsealed},
	{"RetryRemaining", Managed | Public | Unsealed | FirstRun},
	{"Restores", Managed | Public | Unsealed | FirstRun | Ambient},
	{"RetryFresh", Managed | Public | Unsealed | FirstRun | Ambient},
}
