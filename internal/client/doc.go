// Package client submits tasks, and gives access to them through handles and listings. Package submit is its public
// face: that package documents the guarantees, and adds the administration of a cluster. Packages repair and explain
// are built on this package, and it calls neither of them.
//
//	to submit           submit.go validates, uploads, seals and creates; the files submit_* have the details
//	to create once      create.go; the files guard* keep tasks from overlapping
//	to wait and read    handle.go, array.go, output.go, progress.go
//	to find tasks       task.go, list.go, monitor.go
//	to change tasks     control.go
//
// # Released names
//
// Package submit has aliases of many types, such as [Handle], [Array] and [Task]. Their exported fields and methods
// are therefore released, and new internal operations on them are functions. The methods of [Client] are internal.
package client
