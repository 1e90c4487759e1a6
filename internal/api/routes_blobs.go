package api

import (
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
)

// These routes manage the blob store and upload inputs. No route downloads a blob by its hash:
// callers read blobs only as the output, result or files of a task. Inputs are stored in the
// caller's own namespace.
var (
	GetStore = Call[None, ops.StoreInfo]{
		Name: "getStore", Method: "GET", Path: "/v1/store", Role: auth.Viewer,
		Summary: "Get the blob store's location, budget and usage",
	}
	ConfigureStore = Call[Body[blobstore.Change], ops.StoreInfo]{
		Name: "configureStore", Method: "PATCH", Path: "/v1/store", Role: auth.Admin,
		Summary: "Set the blob store's location or budget",
	}
	CollectGarbage = Stream[None, None, ops.StoreInfo]{
		Name: "collectGarbage", Method: "POST", Path: "/v1/store/gc", Role: auth.Admin, Writes: true,
		Summary: "Delete the blobs that nothing refers to, and then send the usage",
	}
	AdoptStore = Stream[None, None, ops.StoreInfo]{
		Name: "adoptStore", Method: "POST", Path: "/v1/store/adopt", Role: auth.Admin, Writes: true,
		Summary: "Let this cluster delete blobs after a restore, and then send the usage",
	}
	VerifyStore = Stream[None, blobstore.Fault, blobstore.Verified]{
		Name: "verifyStore", Method: "POST", Path: "/v1/store/verify", Role: auth.Admin,
		Summary: "Read all referenced blobs, and list those that are missing or damaged",
	}
	PinInput = Call[Body[Pin], Pinned]{
		Name: "pinInput", Method: "POST", Path: "/v1/inputs/pins", Role: auth.User,
		Summary: "Protect an input from garbage collection for an hour",
	}
	FindMissingInputs = Call[Body[Refs], Refs]{
		Name: "findMissingInputs", Method: "POST", Path: "/v1/inputs/missing", Role: auth.User,
		Summary: "Find the blobs that the caller must upload",
	}
	PutInput = Upload[InputPath]{
		Name: "putInput", Method: "PUT", Path: "/v1/inputs/blobs/{ref}", Role: auth.User, Media: MediaBytes,
		Summary: "Upload a blob",
	}
	ListUploads = Call[TaskPath, submit.UploadListing]{
		Name: "listUploads", Method: "GET", Path: "/v1/tasks/{id}/uploads", Role: auth.User, Own: true, Audience: ForCLI,
		Summary: "List the files that were uploaded for a task",
	}
	ReadElementFiles = Stream[ElementFilesQuery, FileEntry, None]{
		Name: "readElementFiles", Method: "POST", Path: "/v1/tasks/{id}/elements/files", Role: auth.User, Own: true, MaxBody: MaxBatchBody,
		Summary: "List or stream the files of elements",
	}
)

// An Upload is a route whose request body consists of bytes. It responds without content.
type Upload[In any] Route

// A Pin names an input.
type Pin struct {
	Ref      blob.Ref `json:"ref" doc:"The SHA-256 of the content in hex, a dash, and the size in bytes."`
	Manifest bool     `json:"manifest,omitempty" doc:"The blob is a manifest, and the pin also covers its files."`
}

// Pinned holds the value for the field inputs.namespace of a stored spec.
type Pinned struct {
	Namespace string `json:"namespace"` // The value for inputs.namespace in a stored spec.
}

// Refs lists blobs.
type Refs struct {
	Refs []blob.Ref `json:"refs"` // Blob references, each as <SHA-256 in hex>-<size>.
}

// An InputPath names a blob in the caller's namespace.
type InputPath struct {
	Ref blob.Ref `path:"ref" doc:"The SHA-256 of the content in hex, a dash, and the size in bytes."`
}

// An ElementFilesQuery selects the files of elements.
type ElementFilesQuery struct {
	RefQuery
	PerElement bool `query:"per_element" doc:"Put each element's files in a directory that is named after its number."`
	Contents   bool `query:"contents" doc:"Send each file's content after its entry."`
	Retries    bool `query:"retries" doc:"Take each element from the run that determines its state, counting retries and resumes."`
	Body       ElementFilter
}

// A FileEntry is a file, or the next piece of the previous file's content.
type FileEntry struct {
	File *File  `json:"file,omitempty"` // Starts a new file.
	Data []byte `json:"data,omitempty"` // The next piece of the current file.
}
