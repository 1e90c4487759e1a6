package option

import "slices"

// A Field describes a field of [task.Spec], by its Go name.
type Field struct {
	Name   string
	Traits Traits
}

// Traits is a set of rules about a field. Changing Unsealed on a released field invalidates stored seals.
type Traits uint

// Private is the default: callers can set the field, only the owner can read it, the seal covers it, and
// a rerun keeps it.
const Private Traits = 0

// The exceptions from the default.
const (
	Public   Traits = 1 << iota // Every viewer may read the field.
	Managed                     // Only mw sets the field, so the API rejects a spec that has it.
	Unsealed                    // The first part of a seal does not cover the field.
	FirstRun                    // A rerun or a copy of the task does not keep the field.
)

// Is reports whether the field has any of the traits.
func (f Field) Is(traits Traits) bool { return f.Traits&traits != 0 }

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
	{"Shell", Public},
	{"Argv", Public},
	{"Payload", Private},
	{"Inputs", Private},
	{"PathPrefix", Private},
	{"AttachKey", Private},
	{"EncryptedEnv", Private}, // It decrypts only for the owner and the command that it was made for.
	{"DirID", Unsealed},
	{"Array", Public},
	{"Workflow", Public}, // The API hides its content.
	{"Owner", Public},    // Submitting overwrites the owner.
	{"Parent", Public},
	{"Depth", Public},
	{"Needs", Public | Unsealed},
	{"After", Public | Unsealed},
	{"Singleton", Public | Unsealed},
	{"Requires", Public | Unsealed},
	{"Debounce", Public | Unsealed | FirstRun}, // Submitting overwrites its references to other tasks.

	{"Seal", Managed | Unsealed},
	{"Edited", Managed | Unsealed}, // Its digest depends on private fields.
	{"Control", Managed | Public},
	{"Task", Managed | Public},
	{"Schedule", Managed | Public},
	{"HookOf", Managed | Public},
	{"ScheduledAt", Managed | Public | Unsealed},
	{"StepOf", Managed | Public | Unsealed},
	{"Step", Managed | Public | Unsealed},
	{"HeldWith", Managed | Public | Unsealed | FirstRun},
	{"RetryOf", Managed | Public | Unsealed},
	{"RetryRoot", Managed | Public | Unsealed},
	{"RetryPartial", Managed | Public | Unsealed},
	{"RetryRemaining", Managed | Public | Unsealed | FirstRun},
}
