package option

import (
	"slices"

	"github.com/mwqueue/mw/internal/policy/workflow"
)

// A Capability is a value in the Requires field of a spec.
type Capability struct {
	Name string

	// When is a Go expression over the spec s, from which [task.Spec.WithRequires] is generated. Without it,
	// a spec requires the capability if it sets the field of an option that names the capability.
	When string
}

// Capabilities returns the capabilities that a spec's fields can require, in the order in which a spec lists them.
func Capabilities() []Capability {
	all := slices.Clone(orderedCapabilities)
	for _, o := range Table {
		if o.Capability != "" && !slices.ContainsFunc(all, func(c Capability) bool { return c.Name == o.Capability }) {
			all = append(all, Capability{Name: o.Capability})
		}
	}
	return all
}

// HandlerCapabilities returns the capabilities of the options that apply to handlers.
func HandlerCapabilities() (names []string) {
	for _, o := range Table {
		if o.Capability != "" && !o.Is(Command) && !slices.Contains(names, o.Capability) {
			names = append(names, o.Capability)
		}
	}
	return names
}

// orderedCapabilities fixes the order on which stored key digests depend. A new option needs no entry.
var orderedCapabilities = []Capability{
	{"stdin", ""},
	{"inputs", "s.Inputs != nil"},
	{"file_metadata", "s.Inputs.hasMetadata()"},
	{"queue", "s.QueueName() != DefaultQueue"},
	{"after", "len(s.After) > 0"},
	{"retry", ""},
	{"max_mem", ""},
	{"debounce", "s.Debounce != nil"},
	{"key_limits", `limits.FindPattern(s.Needs) != ""`},
	{"once", ""},
	{"shell", "s.needsOtherShell()"},
	{"nodes", ""},
	{"image", "s.usesImage()"},
	{"gpu_shares", "s.Needs[MilliGPUs] > 0"},
	{"expire", ""},
	{"held", "s.Held || s.Control == ControlHold || s.Control == ControlRelease"},
	{"needs", "len(s.On)+len(s.Needs) > 0"},
	{"at", ""},
	{"hooks", ""},
	{"secrets", "s.usesSecrets()"},
	{"encrypted_env", `s.EncryptedEnv != ""`},
	{"constraint", ""},
	{"signals", ""},
	{"webhook", "s.usesWebhook()"},
	{"array", "s.Array != nil"},
	{"pacing", "s.needsPacing()"},
	{"placeholders", "s.needsParsedPlaceholders()"},
	{"workflow", "s.needsWorkflows()"},
	{"held_with", `s.HeldWith != "" || s.Control == ControlStart`},
	{"step_rules", "s.usesStepRules()"},
	{"item_variables", "s.needsItemVariables()"},
	{"after_schedules", "len(s.AfterSchedules) > 0"},
	{"inserted_params", "s.Workflow != nil && len(s.Workflow.Inserted) > 0"},
	{"transfer", "s.Inputs != nil && s.Inputs.Transfer"},
	{"order", ""},
	{"lost_after", ""},
	{workflow.Version2Capability, "s.Version >= 2"},
	{"outputs", "len(s.Outputs) > 0 && s.Version < 2"},
	{"wait_timeout", "s.WaitTimeout != 0"},
}
