package blobstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/task"
)

// A store's identity is its ID, which is also the name of its subdirectory. Every new store gets a
// new ID, so a master that lacks a directory cannot create a second store with the same identity.

func newStoreID() string { return "mw-" + strings.ToLower(rand.Text()[:12]) }

// storeID returns the ID of the store whose root is l.
func (l Location) storeID() string { return path.Base(l.URL) }

// place returns the key in [claim].Generations for the store whose root is l.
func (l Location) place() string {
	return strings.TrimSpace(path.Clean(l.URL) + " " + strings.TrimSuffix(l.Endpoint, "/"))
}

// noteLocation records that the store has been at the given root.
func (c *claim) noteLocation(root Location) {
	if _, noted := c.Generations[root.place()]; !noted {
		c.Generations[root.place()] = 0
	}
}

// answer accepts or refuses the requested location, if this master is active.
func (v *Service) answer(ctx context.Context, settings Settings) {
	if stat, _, err := v.s.Exists(ctx, task.MasterPath); err != nil || stat.EphemeralOwner != v.s.ID() {
		return
	}
	data, _, err := v.s.Get(ctx, Path)
	if err != nil || parseSettings(data).Requested != settings.Requested { // a second answer would create another store
		return
	}
	id, refusal := v.chooseStore(ctx, settings)
	uploaded, _, _ := readUploaded(ctx, v.s)
	_, _ = update(ctx, v.s, func(s *Settings) bool { // Run calls answer again after an error
		if s.Requested != settings.Requested {
			return false
		}
		s.Requested, s.RequestedNew = Location{}, false
		if refusal != nil {
			s.Refused = refusal.Error()
			return true
		}
		// The replacement of a lost default store is a default store too.
		s.Default = s.Default && settings.RequestedNew && s.Location == settings.Requested
		if s.Location != settings.Requested || s.ID != id {
			s.Location, s.ID, s.Usage, s.Counted = settings.Requested, id, Usage{}, uploaded
		}
		return true
	})
}

// chooseStore returns the ID of the store at the requested location. It creates a store if the
// cluster has never had one there, or if the request asks for a new store. A default store moves instead.
func (v *Service) chooseStore(ctx context.Context, settings Settings) (id string, err error) {
	if err := settings.Requested.Check(); err != nil {
		return "", err
	}
	if err := noteCurrentStore(ctx, v.s, settings); err != nil {
		return "", err
	}
	if !settings.RequestedNew {
		id, err := findStore(ctx, v.s, settings)
		leavesDefault := settings.Default && settings.Requested != settings.Location
		switch {
		case err != nil:
			return "", err
		case leavesDefault && (id == "" || id == settings.ID):
			return settings.ID, v.moveDefault(ctx, settings, id != "")
		case id != "":
			return id, nil
		}
	}
	root := Settings{Location: settings.Requested, ID: newStoreID()}.root()
	return root.storeID(), createStore(ctx, v.s, root)
}

// noteCurrentStore lets the cluster find its store again later. A store from 1.1.0 may have no claim yet.
func noteCurrentStore(ctx context.Context, s *coordinator.Session, settings Settings) (err error) {
	if settings.URL != "" {
		_, err = updateClaim(ctx, s, settings.ID, func(c *claim) { c.noteLocation(settings.root()) })
	}
	return err
}

// createStore creates an empty store, and the cluster's claim to it.
func createStore(ctx context.Context, s *coordinator.Session, root Location) error {
	if _, err := openBackend(ctx, root, true); err != nil {
		return err
	}
	first, err := newIncarnation(ctx, s)
	if err == nil {
		_, err = updateClaim(ctx, s, root.storeID(), func(c *claim) {
			c.incarnation = cmp.Or(c.incarnation, first)
			c.noteLocation(root)
		})
	}
	return err
}

// findStore returns the ID of the cluster's store at the requested location, or "" if there is
// none. It returns an error if a store is missing from that location.
func findStore(ctx context.Context, s *coordinator.Session, settings Settings) (string, error) {
	if settings.Requested == settings.Location && isServed(ctx, s, settings.root()) {
		return settings.ID, nil // possibly by a standby alone
	}
	ids, err := storeIDs(ctx, s, settings.ID)
	if err != nil {
		return "", err
	}
	var missing error
	for _, id := range ids {
		root := Settings{Location: settings.Requested, ID: id}.root()
		c, err := readClaim(ctx, s, id)
		if err != nil {
			return "", err
		}
		_, wasHere := c.Generations[root.place()]
		_, err = openCurrent(ctx, s, root)
		switch {
		case err == nil:
			_, err = openBackend(ctx, root, true) // proves that the store is writable
			return id, err
		case !errors.Is(err, fs.ErrNotExist):
			return "", err
		case wasHere && id == settings.ID:
			return "", missingStoreError(root, err)
		case wasHere && missing == nil:
			missing = missingStoreError(root, err)
		}
	}
	return "", missing
}

func missingStoreError(root Location, cause error) error {
	return fmt.Errorf(`the store %s is missing from %s (%v); mount or restore it, or start the master that has it; `+
		`if its blobs are lost, create an empty store with "mw store set --new %[2]s"`,
		root.storeID(), strings.TrimSuffix(root.URL, "/"+root.storeID()), cause)
}

// storeIDs returns the current ID, followed by the IDs of earlier stores, most recently used first.
func storeIDs(ctx context.Context, s *coordinator.Session, current string) ([]string, error) {
	ids, _, err := listChildren(ctx, s, storesPath)
	if err != nil {
		return nil, err
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return id == current })
	stats := map[string]coordinator.Stat{}
	err = readChildren(ctx, s, storesPath, ids, func(id string, got coordinator.Got) error {
		stats[id] = got.Stat
		return nil
	})
	slices.SortFunc(ids, func(a, b string) int { return stats[b].Mtime.Compare(stats[a].Mtime) })
	return append([]string{current}, ids...), err
}

// isServed reports whether a master has announced that it serves the store at root.
func isServed(ctx context.Context, s *coordinator.Session, root Location) (served bool) {
	_ = readAllChildren(ctx, s, serversPath, func(_ string, got coordinator.Got) error {
		var server serverRecord
		served = served || json.Unmarshal(got.Bytes, &server) == nil && server.Root == root.URL
		return nil
	})
	return served
}

// generationsDir holds empty objects whose names are numbers. The highest number is the generation
// of a directory. Unlike the content of an object, it cannot decrease through a delayed write.
const generationsDir = "mw-generation"

// recheckInterval is how long a client uses a directory before it calls checkCurrent again.
const recheckInterval = 15 * time.Second

var errOutdated = errors.New("an outdated copy of the store")

// checkCurrent returns an error if a directory is an outdated copy of the store. Two machines can
// have different copies at the same path. Each renewal of the claim advances the generation of one
// copy, and then records it in the claim.
func checkCurrent(ctx context.Context, s *coordinator.Session, root Location, b blob.Backend) error {
	if root.isS3() {
		return nil
	}
	c, err := readClaim(ctx, s, root.storeID())
	if err != nil {
		return err
	}
	found, err := listGenerations(ctx, b)
	if err == nil && slices.Max(found) < c.Generations[root.place()] {
		err = blob.StoreMissing(fmt.Errorf(`%s is %w; mount the current directory, `+
			`or run "mw store adopt" if you have restored this copy from a backup`, root.URL, errOutdated))
	}
	return err
}

// openCurrent opens the store at root, unless this machine has only an outdated copy.
func openCurrent(ctx context.Context, s *coordinator.Session, root Location) (blob.Backend, error) {
	b, err := openBackend(ctx, root, false)
	if err == nil {
		err = checkCurrent(ctx, s, root, b)
	}
	return b, err
}

// listGenerations returns 0, followed by the numbers in generationsDir.
func listGenerations(ctx context.Context, b blob.Backend) ([]int64, error) {
	found := []int64{0}
	err := blob.Store{Backend: b}.Walk(ctx, generationsDir, func(o blob.Object) {
		if n, err := strconv.ParseInt(path.Base(o.Key), 10, 63); err == nil {
			found = append(found, n)
		}
	})
	return found, err
}

func advanceGeneration(ctx context.Context, s *coordinator.Session, store *openStore) error {
	if store.root.isS3() {
		return nil
	}
	found, err := listGenerations(ctx, store.Backend)
	if err != nil {
		return err
	}
	// With the time as a minimum, an adopted backup overtakes the directory that it replaces.
	next := max(slices.Max(found)+1, time.Now().UnixMilli())
	key := func(n int64) string { return generationsDir + "/" + strconv.FormatInt(n, 10) }
	if err := store.Put(ctx, key(next), 0, strings.NewReader("")); err != nil {
		return err
	}
	_, err = updateClaim(ctx, s, store.root.storeID(), func(c *claim) {
		c.Generations[store.root.place()] = max(c.Generations[store.root.place()], next)
	})
	const kept = 3 // a concurrent listing may miss the newest objects
	slices.Sort(found)
	for _, n := range found[:max(0, len(found)-kept)] {
		err = errors.Join(err, store.Delete(ctx, key(n)))
	}
	return err
}
