package meridian

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// A state in the cache has copies of the documents that a program had at the same time (docs/formats.md). The files of single
// documents are replaced one by one, and by different programs, so together they can be a state that has never existed.
//
// A client cannot know which documents a program will open next. So after each start from the cache, all values that no member has
// sent get their contents from the newest state that has most of them.
const (
	stateSuffix = ".state"
	statesMax   = 64
)

// cachedState has documents by their keys.
type cachedState map[string]*content

// storedDocument is a document in the file of a state.
type storedDocument struct {
	Text         string   `json:"text"`
	Revision     int64    `json:"revision"`
	ReadRevision int64    `json:"read_revision"`
	Binary       []string `json:"binary"`
}

func (s cachedState) id() string { return shortHash(strings.Join(slices.Sorted(maps.Keys(s)), ",")) }

func (s cachedState) readRevision() (highest int64) {
	for _, document := range s {
		highest = max(highest, document.readRevision)
	}
	return highest
}

// count returns how many keys of the other state it has.
func (s cachedState) count(other cachedState) (found int) {
	for key := range other {
		if s[key] != nil {
			found++
		}
	}
	return found
}

func (s cachedState) hasAll(other cachedState) bool { return s.count(other) == len(other) }

func (s cachedState) encode() *content {
	stored := map[string]storedDocument{}
	for key, each := range s {
		stored[key] = storedDocument{string(each.body), each.revision, each.readRevision, append([]string{}, each.binary...)}
	}
	body, _ := json.Marshal(stored)
	return &content{body: body, revision: s.readRevision(), readRevision: s.readRevision()}
}

// readStored returns the entry of a state and its documents; none if the file cannot be used.
func (f *ownFile) readStored() (entry *cacheEntry, stored map[string]storedDocument) {
	entry, err := f.read()
	if err != nil || json.Unmarshal(entry.content.body, &stored) != nil {
		return nil, nil
	}
	return entry, stored
}

func (f *ownFile) readState() cachedState {
	_, stored := f.readStored()
	state := cachedState{}
	for key, each := range stored {
		state[key] = &content{body: compact([]byte(each.Text)), revision: each.Revision, readRevision: each.ReadRevision, binary: each.Binary}
	}
	return state
}

// ofState returns the file of a state in the same folder.
func (f *ownFile) ofState(id string) *ownFile {
	place := Config{client: f.document.config.client, application: "$state", target: Target{Cache: f.folder()}}
	return &ownFile{document: place.Document(""), state: id}
}

// stateEntries returns the files of the states of all tenants.
func (f *ownFile) stateEntries() []os.DirEntry {
	entries, _ := os.ReadDir(f.under("").folder)
	return slices.DeleteFunc(entries, func(entry os.DirEntry) bool { return !strings.HasSuffix(entry.Name(), stateSuffix) })
}

// states returns the files that the client can have for the states in the same folder.
func (f *ownFile) states() map[string]*ownFile {
	files := map[string]*ownFile{}
	for _, entry := range f.stateEntries() {
		if _, id, isState := strings.Cut(strings.TrimSuffix(entry.Name(), stateSuffix), "-"); isState {
			files[id] = f.ofState(id)
		}
	}
	return files
}

// removeWithStates removes the file, and takes its document out of all states. The others still belong together.
func (f *ownFile) removeWithStates() error {
	problems, key := f.remove(), f.stateKey()
	for _, file := range f.states() {
		entry, stored := file.readStored()
		if _, hasIt := stored[key]; !hasIt {
			continue
		}
		delete(stored, key)
		entry.content.body, _ = json.Marshal(stored)
		// If the write fails, as on a full disk, the deleted value must still leave.
		if len(stored) < 2 || file.write(entry) != nil {
			problems = errors.Join(problems, file.remove())
		}
	}
	return problems
}

func (f *ownFile) removeOldestStates() {
	times := map[string]time.Time{}
	for _, entry := range f.stateEntries() {
		if found, err := entry.Info(); err == nil {
			times[entry.Name()] = found.ModTime()
		}
	}
	names := slices.SortedFunc(maps.Keys(times), func(a, b string) int { return times[b].Compare(times[a]) })
	for _, name := range names[min(len(names), statesMax):] {
		os.Remove(filepath.Join(f.under("").folder, name))
	}
}

// cacheStates has the states of the live values of a client, for each folder.
type cacheStates struct {
	client *Client
	// written is only used by the cache's writer.
	written map[string]cachedState
	warning sync.Once

	fitting sync.Mutex
	// fitted has the states of the values that are from the cache.
	fitted map[string]cachedState
}

// byFolder returns the values that have a cache.
func (s *cacheStates) byFolder() map[string][]*follower {
	folders := map[string][]*follower{}
	for _, each := range s.client.followers() {
		if each.file != nil {
			folders[each.file.folder()] = append(folders[each.file.folder()], each)
		}
	}
	return folders
}

// keep starts to write the values that are current and committed.
func (s *cacheStates) keep() {
	folders := s.byFolder()
	s.client.showing.Lock()
	defer s.client.showing.Unlock()
	for folder, followers := range folders {
		current := map[*follower]*content{}
		for _, each := range followers {
			if found := each.committed(); found != nil {
				current[each] = found
			}
		}
		if len(current) > 1 {
			s.client.caches.add(folder, func() { s.write(followers[0].file, current) })
		}
	}
}

func (s *cacheStates) write(beside *ownFile, current map[*follower]*content) {
	state, before := cachedState{}, s.written[beside.folder()]
	for each, found := range current {
		// Its document may have been deleted meanwhile.
		if each.committed() != nil {
			state[each.stateKey] = found
		}
	}
	if len(state) < 2 || maps.Equal(state, before) {
		return
	}

	err := beside.ofState(state.id()).writeContent(state.encode())
	if err == nil {
		s.written[beside.folder()] = state
		// A state with other documents stays: the next start may need those, too.
		if len(before) > 0 && len(before) < len(state) && state.hasAll(before) {
			err = beside.ofState(before.id()).remove()
		}
	}
	if err != nil {
		s.warning.Do(func() { s.client.log().Warn("meridian: the documents are not cached together", "error", err) })
	}
	beside.removeOldestStates()
}

// fit gives the values that are from the disk the contents of one state.
func (s *cacheStates) fit() {
	s.fitting.Lock()
	defer s.fitting.Unlock()
	var changed []*follower
	for _, followers := range s.byFolder() {
		followers = slices.DeleteFunc(followers, func(each *follower) bool { return !each.isFromDisk.Load() })
		state := s.fittingState(followers)
		for _, each := range followers {
			if found := state[each.stateKey]; found != nil && each.acceptCached(found) {
				changed = append(changed, each)
			}
		}
	}
	s.client.show(changed)
}

// fittingState returns the newest of the states that have most of these documents; nil if none has two.
func (s *cacheStates) fittingState(followers []*follower) (best cachedState) {
	wanted := cachedState{}
	for _, each := range followers {
		wanted[each.stateKey] = nil
	}
	if len(wanted) < 2 {
		return nil
	}
	beside := followers[0].file
	if known := s.fitted[beside.folder()]; known.hasAll(wanted) {
		return known
	}

	for _, file := range beside.states() {
		state := file.readState()
		lead := cmp.Or(cmp.Compare(state.count(wanted), best.count(wanted)), cmp.Compare(state.readRevision(), best.readRevision()))
		if state.count(wanted) > 1 && lead > 0 {
			best = state
		}
	}
	if !best.hasAll(wanted) {
		s.client.log().Warn("meridian: no program has cached all these documents together; they may not fit")
	}
	s.fitted[beside.folder()] = best
	return best
}
