package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/async"
)

// The default store is a directory that the first master creates. No operator has chosen its location, so its blobs
// follow when an operator chooses one.

// UseDefault creates the cluster's store in dir, unless the cluster has ever had a store.
//
// Masters can race. Each creates a directory with its own ID before it changes the settings, so the settings never
// name a store that does not exist, and no two directories have the same ID.
func (v *Service) UseDefault(ctx context.Context, dir string) error {
	if settings, err := loadSettings(ctx, v.s); err != nil || settings.URL != "" {
		return err
	}
	if earlier, _, err := listChildren(ctx, v.s, storesPath); err != nil || len(earlier) > 0 {
		return err // An administrator has turned the store off, or another master was faster.
	}
	own := Settings{Location: Location{URL: dir}, ID: newStoreID()}
	created, err := blob.CreateDir(own.root().URL)
	if err != nil {
		return err
	}
	if err := ensureZnodes(ctx, v.s); err != nil {
		return errors.Join(err, created.RemoveIfEmpty())
	}
	settings, err := update(ctx, v.s, func(s *Settings) bool {
		if s.URL != "" {
			return false
		}
		s.Location, s.ID, s.Default = own.Location, own.ID, true
		return true
	})
	if err != nil { // The change may have taken effect, so the directory stays.
		return err
	}
	if settings.ID != own.ID {
		return created.RemoveIfEmpty()
	}
	v.log.Info().Str("store", dir).Msg("created the blob store")
	return createStore(ctx, v.s, own.root())
}

// ReplaceMissingDefault gives the cluster another store if its default store is missing from dir: an
// earlier store that dir has, or else an empty store with a new ID. It reports whether it has done so.
// Only a cluster on a single machine may call it, because another master might have the store.
func ReplaceMissingDefault(ctx context.Context, s *coordinator.Session, dir string) (replaced bool, err error) {
	settings, err := loadSettings(ctx, s)
	if !settings.Default {
		return false, err
	}
	ids, err := storeIDs(ctx, s, settings.ID)
	if err != nil {
		return false, err
	}
	rootOf := func(id string) Location { return Settings{Location: Location{URL: dir}, ID: id}.root() }
	found := slices.IndexFunc(ids, func(id string) bool {
		_, err := openBackend(ctx, rootOf(id), false)
		return !errors.Is(err, fs.ErrNotExist)
	})
	if found == 0 { // The directory may have moved.
		_, err = update(ctx, s, func(s *Settings) bool {
			hasMoved := s.URL != dir
			s.URL = dir
			return hasMoved
		})
		return false, err
	}
	if err := noteCurrentStore(ctx, s, settings); err != nil {
		return false, err
	}
	id := newStoreID()
	if found > 0 {
		id = ids[found]
	} else if err := createStore(ctx, s, rootOf(id)); err != nil {
		return false, err
	}
	uploaded, _, _ := readUploaded(ctx, s)
	_, err = update(ctx, s, func(s *Settings) bool {
		s.URL, s.ID, s.Usage, s.Counted = dir, id, Usage{}, uploaded
		return true
	})
	return err == nil, err
}

const (
	// moveTimeout limits the copying that precedes the answer to a request. It is shorter than answerTimeout.
	moveTimeout = 20 * time.Second

	// movePatience covers the time that a new master needs to start serving its store.
	movePatience = 5 * time.Second
)

// moveDefault copies the default store to the requested location. If an operator has put a copy there, isCopied is
// true, and only the remaining blobs are copied.
func (v *Service) moveDefault(ctx context.Context, settings Settings, isCopied bool) error {
	copying, cancel := context.WithTimeoutCause(ctx, moveTimeout, fmt.Errorf("gave up after %s", moveTimeout))
	defer cancel()
	from, root := v.client(), Settings{Location: settings.Requested, ID: settings.ID}.root()
	defer from.Close()
	if _, err := from.Store(movePatience).Has(copying, blob.Key(inputsDir, blob.Sum(nil))); err != nil {
		if isCopied { // The operator has moved the directory.
			return nil
		}
		return fmt.Errorf(`cannot copy the blobs from %s (%s); start the master that has them, or add --new for an empty store`,
			settings.URL, blob.Detail(err))
	}
	to, err := openBackend(copying, root, true)
	if err != nil {
		return err
	}
	if err := copyBlobs(copying, from.Store(movePatience), blob.Store{Backend: to, Patience: movePatience}); err != nil {
		if !isCopied { // Without the marker, the next request cannot mistake this copy for a complete one.
			err = errors.Join(err, to.Delete(ctx, blob.Marker))
		}
		return fmt.Errorf("cannot copy all blobs from %s (%s); repeat the command to continue, or first copy that directory to %s",
			settings.root().URL, blob.Detail(err), settings.Requested.URL)
	}
	return createStore(ctx, v.s, root)
}

// isMoveOf reports whether s results from moving the default store of the earlier settings.
func (s Settings) isMoveOf(earlier Settings) bool {
	return earlier.Default && s.ID == earlier.ID && s.URL != "" && s.root() != earlier.root()
}

// finishMove copies the blobs that have reached the default store during its move. The second pass covers the uploads
// of processes that received the new settings later than this master. [Client.Put] repeats any later upload.
func (v *Service) finishMove(ctx context.Context, old *openStore) {
	to := v.client()
	defer to.Close()
	pass := func() error { return copyBlobs(ctx, blob.Store{Backend: old.Backend}, to.Store(ClientPatience)) }
	_ = pass() // The second pass reports a lasting error.
	if async.Sleep(ctx, movePatience) != nil {
		return
	}
	if err := pass(); err != nil && ctx.Err() == nil {
		v.log.Warn().Str("store", old.root.URL).Err(err).Msg(`cannot copy the last blobs of the previous store; run "mw store verify"`)
	}
}

// client returns a client that uses this master's session. The caller must close it.
func (v *Service) client() *Client {
	return NewClient(func(context.Context) (*coordinator.Session, error) { return v.s, nil }, v.Servers)
}

// copyBlobs copies the inputs and artifacts that the destination lacks.
func copyBlobs(ctx context.Context, from, to blob.Store) error {
	for _, dir := range []string{inputsDir, tasksDir} {
		wanted, err := from.List(ctx, dir)
		if err != nil {
			return err
		}
		present, err := to.List(ctx, dir)
		if err != nil {
			return err
		}
		slices.Sort(present)
		group, copying := errgroup.WithContext(ctx)
		group.SetLimit(Concurrency)
		for _, key := range wanted {
			if _, isPresent := slices.BinarySearch(present, key); !isPresent {
				group.Go(func() error { return copyBlob(copying, from, to, key) })
			}
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// copyBlob skips a blob that has been collected in the meantime, or that is damaged.
func copyBlob(ctx context.Context, from, to blob.Store, key string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := to.Put(ctx, key, func() (io.ReadCloser, error) { return from.Open(ctx, key) })
	if errors.Is(err, blob.ErrNotFound) || errors.Is(err, blob.ErrMismatch) {
		return nil
	}
	return err
}
