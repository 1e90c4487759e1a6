package fieldsize

import (
	"maps"
	"strings"
	"sync"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// A limit is the maximum size of one text, and the advice for a text that exceeds it.
type limit struct {
	bytes  int
	remedy string
}

var (
	name    = limit{4 << 10, "shorten it, and pass data in the arguments or in a file"}
	path    = limit{4 << 10, "use a shorter path"}
	key     = limit{8 << 10, "use a hash of the value, such as its SHA-256"}
	code    = limit{256, "use one of the documented values"} // an ID, a digest, or one of a fixed set of words
	setting = limit{4 << 10, "check the value"}

	// Content, such as a command line, is limited only by the size of its record.
	content = limit{}
)

func upTo(bytes int) limit { return limit{bytes, "shorten it"} }

// A rule holds the limits of a field. The limit on a list applies to each of its items.
type rule struct {
	value limit
	key   limit // of a map
}

// table has a rule for every text in the records that [Check] accepts. Its keys are a type's name and a field's JSON name.
// The texts with a limit of their own also have a syntax, which Validate checks together with the same limit.
var table = sync.OnceValue(func() map[string]rule {
	return merge(
		fields("Spec", key, "key"),
		fields("Spec", name, "name handler step undoes"),
		fields("Spec", path, "dir interpreter outputs"),
		fields("Spec", content, "shell argv payload stdin run_with behind"),
		fields("Spec", content, "if"), // Validate limits the part that the user has written.
		fields("Spec", code, "parent held_with control task step_of retry_of retry_root journal hook_of"),
		fields("Spec", code, "retry_on fail_on skip_on item_format attach_key"),
		fields("Spec", setting, "ancestors seal dir_id item_in optional_secrets"),
		fields("Spec", upTo(64), "owner queue schedule after_schedules requires"),
		fields("Spec", upTo(200), "order_key"),
		fields("Spec", upTo(512), "image"),
		fields("Spec", upTo(1<<10), "webhook"),
		fields("Spec", upTo(notation.MaxConstraintLength), "constraint"),
		fields("Spec", upTo(128<<10), "path_prefix"),
		fields("Spec", upTo(task.MaxEncryptedEnv), "encrypted_env"),
		map[string]rule{
			"Spec.env":     {key: name, value: content},
			"Spec.on":      {key: name, value: name},
			"Spec.labels":  {key: upTo(63), value: upTo(1 << 10)},
			"Spec.secrets": {key: name, value: upTo(128)},
			"Spec.needs":   {key: upTo(256)},

			"Workflow.params":   {key: name, value: content},
			"Overrides.secrets": {key: name, value: upTo(128)},

			"Edit.needs":    {key: upTo(256)},
			"Edit.on":       {key: name, value: name},
			"Worker.labels": {key: name, value: name},
		},
		fields("After", code, "task if each"),
		fields("Array", code, "digest"),
		fields("Debounce", code, "follows replaces by"),
		fields("Edited", code, "request digest"),
		fields("Edited", setting, "queues"),
		fields("Inputs", code, "namespace files element_files stdin arguments files_digest element_files_digest"),
		fields("Inputs", path, "element_paths"),
		fields("Overrides", name, "fields labels"),
		fields("Signal", code, "name to"),
		fields("Step", name, "name"),
		fields("Step", content, "values"),
		fields("StepAfter", code, "if each"),
		fields("Teardown", name, "after_any optional_secrets"),
		fields("Uploads", path, "dir paths script"),
		fields("Workflow", name, "inserted"),
		fields("Workflow", code, "digest"),

		fields("Edit", upTo(64), "queue"),
		fields("Edit", name, "without"),

		fields("Message", key, "key"),
		fields("Worker", upTo(255), "name host version"),
		fields("Worker", upTo(64<<10), "handlers"), // A worker must be able to serve the tasks that release 1.6.0 has stored.

		fields("Location", path, "url endpoint"),
		fields("Location", code, "region"),
		fields("Settings", setting, "issuer client_id client_secret redirect_url"),
		fields("Rule", setting, "group domain"),
		fields("Rule", code, "role owner"),
		fields("Scope", code, "queues handlers owners"),
	)
})

// A Worker holds the texts that a worker chooses for its registration.
type Worker struct {
	Name     string            `json:"name"`
	Host     string            `json:"host"`
	Version  string            `json:"version"`
	Handlers []string          `json:"handlers"`
	Labels   map[string]string `json:"labels"`
}

// A Message holds the idempotency key of a message to a task.
type Message struct {
	Key string `json:"key"`
}

// fields returns the same rule for each of a type's fields, whose names are separated by spaces.
func fields(typeName string, l limit, names string) map[string]rule {
	rules := make(map[string]rule)
	for field := range strings.FieldsSeq(names) {
		rules[typeName+"."+field] = rule{value: l}
	}
	return rules
}

func merge(parts ...map[string]rule) map[string]rule {
	all := make(map[string]rule)
	for _, part := range parts {
		maps.Copy(all, part)
	}
	return all
}
