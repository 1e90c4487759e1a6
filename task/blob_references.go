package task

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/records"
)

// Inputs refers to data in the cluster's blob store that a task receives. A reference has the form
// "<SHA-256 in hex>-<size>".
type Inputs struct {
	// Namespace is the part of the store that holds the blobs. Each user with a token has a
	// separate namespace.
	Namespace string `json:"namespace,omitempty"`

	// Files refers to a manifest of the files that are placed in the scratch directory.
	Files string `json:"files,omitempty"`

	// ElementFiles refers to a manifest of the files of an array's elements. It has one top-level directory per
	// expanded path, whose name is the first 32 hex digits of the cleaned path's SHA-256.
	ElementFiles string `json:"element_files,omitempty"`

	// ElementPaths lists paths with placeholders, which select the files of one element from ElementFiles.
	ElementPaths []string `json:"element_paths,omitempty"`

	// Transfer is true if the array's values are paths, and the command receives the paths of their uploaded
	// copies instead: an absolute path gets a leading dot, and each ".." becomes "__".
	Transfer bool `json:"transfer,omitempty"`

	// Inherit places the files that the task's dependencies left in the scratch directory.
	Inherit bool `json:"inherit,omitempty"`

	// Stdin refers to the command's standard input.
	Stdin string `json:"stdin,omitempty"`

	// Arguments refers to a JSON object whose fields "argv" and "payload" replace those of the spec.
	Arguments string `json:"arguments,omitempty"`

	// Metadata requires a worker that restores the files' modification times, permissions and hard links.
	Metadata bool `json:"metadata,omitempty"`

	// FilesDigest is the reference that the manifest Files would have with only "path", "blob", "link" and a "mode" of
	// 0644 or 0755. It names no blob, and replaces the manifest's reference in the digest for an idempotency key.
	FilesDigest string `json:"files_digest,omitempty"`

	// ElementFilesDigest is like FilesDigest, for the manifest ElementFiles.
	ElementFilesDigest string `json:"element_files_digest,omitempty"`
}

// Uploads holds the local paths from which "mw submit" has uploaded files. A workflow has only Dir, and only if one of
// its steps has such a record.
type Uploads struct {
	Dir   Tail   `json:"dir"`             // the submitter's working directory
	Paths []Tail `json:"paths,omitempty"` // the paths of [Inputs].Files, as they were given

	// Script is the path of --script, as it was given. The task's stdin holds the script's text.
	Script Tail `json:"script,omitempty"`

	Transfer bool `json:"transfer,omitempty"` // the files of the elements were uploaded with --transfer
	Scratch  bool `json:"scratch,omitempty"`  // --scratch has allowed entries that a worker cannot use
}

// wordFileMetadata is the capability for [Inputs].Metadata and the digests.
const wordFileMetadata = "file_metadata"

func (in *Inputs) hasMetadata() bool {
	return in != nil && (in.Metadata || in.FilesDigest != "" || in.ElementFilesDigest != "")
}

// WithoutFileMetadata returns a copy of the spec that does not depend on the metadata of input files, such as
// their modification times. The copy is only for comparisons, and cannot run.
func (s Spec) WithoutFileMetadata() Spec {
	if s.Inputs.hasMetadata() {
		in := *s.Inputs
		in.Files, in.ElementFiles = cmp.Or(in.FilesDigest, in.Files), cmp.Or(in.ElementFilesDigest, in.ElementFiles)
		in.Metadata, in.FilesDigest, in.ElementFilesDigest = false, "", ""
		s.Inputs = &in
	}
	if i := slices.Index(s.Requires, wordFileMetadata); i >= 0 {
		s.Requires = slices.Concat(s.Requires[:i], s.Requires[i+1:])
	}
	if s.Workflow != nil {
		w := *s.Workflow
		w.Plan = slices.Clone(w.Plan)
		for i := range w.Plan {
			w.Plan[i].Spec = w.Plan[i].Spec.WithoutFileMetadata()
		}
		s.Workflow = &w
	}
	return s
}

// blobstorePath is the root of the blob store's znodes.
const blobstorePath = "/blobstore"

func (s *Spec) validateInputs() error {
	if s.OnSuccess != nil && s.OnSuccess.Inputs != nil || s.OnFailure != nil && s.OnFailure.Inputs != nil {
		return errors.New("task: spec: a hook cannot have inputs")
	}
	in := s.Inputs
	if in == nil {
		return nil
	}
	hasFiles := in.Files != "" || in.ElementFiles != "" || in.Inherit
	switch {
	case s.Control != "":
		return errors.New("task: spec: a control request cannot have inputs")
	case s.Handler != "" && (hasFiles || in.Stdin != ""):
		return errors.New("task: spec: input files and stdin are only allowed for commands")
	case hasFiles && s.Dir != "":
		return errors.New("task: spec: input files are placed in a scratch directory, so the task cannot have a dir")
	case in.Stdin != "" && len(s.Stdin) > 0:
		return errors.New("task: spec: set either stdin or inputs.stdin, not both")
	case (in.ElementFiles == "") != (len(in.ElementPaths) == 0) || in.ElementFiles != "" && s.Array == nil:
		return errors.New("task: spec: inputs.element_files and inputs.element_paths require each other and an array")
	case in.Transfer && (s.Array == nil || s.Handler != ""):
		return errors.New("task: spec: inputs.transfer requires an array of commands")
	case cmp.Or(in.Files, in.ElementFiles, in.Stdin, in.Arguments) != "" && (!records.ValidBlobPath(in.Namespace) || strings.ContainsAny(in.Namespace, "/.")):
		return fmt.Errorf("task: spec: inputs: %.80q is not a valid namespace", in.Namespace)
	}
	for _, ref := range []string{in.Files, in.ElementFiles, in.Stdin, in.Arguments, in.FilesDigest, in.ElementFilesDigest} {
		if ref != "" && !records.ValidBlobRef(ref) {
			return fmt.Errorf("task: spec: inputs: %.100q is not a blob reference: want a SHA-256 in hex, a dash and a size", ref)
		}
	}
	return checkText(strings.Join(in.ElementPaths, "/"))
}

// Artifacts refers to the data of an attempt that is in the cluster's blob store. See [Inputs] for
// the form of a reference.
type Artifacts struct {
	Namespace string `json:"namespace,omitempty"` // the part of the store that belongs to the task: "tasks/<tree>/T"
	Stdout    string `json:"stdout,omitempty"`    // refers to the standard output, unless the history keeps it anyway
	Stderr    string `json:"stderr,omitempty"`    // refers to the standard error, unless the history keeps it anyway
	Result    string `json:"result,omitempty"`    // refers to the result, unless the history keeps it anyway
	Files     string `json:"files,omitempty"`     // refers to a manifest

	// Passed refers to a JSON list of the inherited files that the attempt left unchanged, with their origins. In
	// that list, "removed" marks a file that the chain has removed.
	Passed string `json:"passed,omitempty"`

	StdoutStart int64 `json:"stdout_start,omitempty"` // the bytes discarded from the start of the standard output
	StderrStart int64 `json:"stderr_start,omitempty"` // the bytes discarded from the start of the standard error

	// Spooled is true if some blobs were still waiting for their upload when the attempt was recorded.
	// It stays true after the upload.
	Spooled bool `json:"spooled,omitempty"`
}

// valid reports whether the references are well formed, which also bounds their size.
func (a Artifacts) valid() bool {
	for _, ref := range []string{a.Stdout, a.Stderr, a.Result, a.Files, a.Passed} {
		if ref != "" && !records.ValidBlobRef(ref) {
			return false
		}
	}
	return records.ValidBlobPath(a.Namespace)
}
