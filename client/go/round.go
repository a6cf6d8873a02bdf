package meridian

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"
)

// round collects the documents of one revision.
type round struct {
	feed    *feed
	stream  *stream
	changes []documentEvent
	// isFirst is true until the first round of the stream is complete.
	isFirst bool
	// generation is that of the cluster.
	generation uint64
	source     source
}

// source says from where an agent, or a member that is cut off, has its documents.
type source struct {
	Source  string `json:"source"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// trouble returns the state of the documents, and why they may be old; nil if they are current.
func (s source) trouble() (State, *Error) {
	state, isAway := map[string]State{"memory": Stale, "disk": FromCache}[s.Source]
	if !isAway {
		return Connected, nil
	}
	return state, &Error{Code: cmp.Or(s.Code, CodeUnavailable), Message: cmp.Or(s.Message, "the agent or member has no contact with the cluster")}
}

// show gives the live values the state of their source.
func (s source) show(f *feed) {
	state, why := s.trouble()
	if why == nil {
		f.connected()
		return
	}
	for _, each := range f.followers(true) {
		each.lost(why, state)
	}
}

// add processes an event. An error ends the stream.
func (r *round) add(ctx context.Context, event sentEvent) error {
	switch event.name {
	case "document", "missing":
		if r.feed.isSingle {
			return r.addSingle(ctx, event)
		}
		var change documentEvent
		if err := json.Unmarshal(event.data, &change); err != nil {
			return unreadable(err)
		}
		if !r.feed.differences.decode(&change) {
			r.feed.client.log().Info("meridian: a difference does not fit its document; asking for whole documents")
			return errEnded
		}
		r.feed.forgetID(&change)
		r.changes = append(r.changes, change)
	case "revision":
		var end struct {
			ReadRevision int64 `json:"read_revision"`
		}
		if err := json.Unmarshal(event.data, &end); err != nil {
			return unreadable(err)
		}
		return r.complete(ctx, end.ReadRevision)
	case "source":
		r.source = source{}
		if err := json.Unmarshal(event.data, &r.source); err != nil {
			return unreadable(err)
		}
		r.source.show(r.feed)
	case "end":
		var why problem
		if json.Unmarshal(event.data, &why) != nil {
			return errEnded
		}
		if found := why.error(); why.Retry == nil || !*why.Retry {
			return found
		}
		r.stream.leave()
		return errEnded
	}
	return nil
}

// forgetID keeps the next stream from naming a replaced base, if this one ends within the round.
func (f *feed) forgetID(change *documentEvent) {
	f.client.mu.Lock()
	defer f.client.mu.Unlock()
	if entry := f.find(change); entry != nil && (change.Rollout == nil || !change.Rollout.Prepare) {
		entry.id = ""
	}
}

// addSingle processes an event of a stream with one document.
func (r *round) addSingle(ctx context.Context, event sentEvent) error {
	var change singleEvent
	if err := json.Unmarshal(event.data, &change); err != nil {
		return unreadable(err)
	}
	found := change.documentEvent
	found.ID, found.Content = event.id, change.Document
	if found.SHA256 == "" {
		found.SHA256 = change.MaskedSHA256
	}
	r.changes = append(r.changes, found)
	return r.complete(ctx, change.ReadRevision)
}

func unreadable(err error) error {
	return &Error{Code: CodeUnavailable, Message: "an event of the member cannot be read: " + err.Error(), cause: err}
}

// complete replaces all values, and then lets the callbacks run.
func (r *round) complete(ctx context.Context, readRevision int64) error {
	feed, changes := r.feed, r.changes
	if feed.isIncomplete() {
		return errRestart
	}
	if r.source.Code == codeCutOff && feed.keepsNewerData(readRevision) {
		r.stream.leave()
		return errOlderCopy
	}
	isFirst, isRestored := r.isFirst, feed.isKnown && r.generation != feed.generation
	r.changes, r.isFirst = nil, false
	feed.generation, feed.isKnown = r.generation, true
	if isOlder := readRevision < feed.readRevision; isOlder && !isFirst {
		r.stream.leave()
		return &Error{Code: CodeUnavailable, Message: "the member is behind an earlier answer"}
	} else if isOlder || isRestored {
		feed.restored(r.generation)
	}
	feed.readRevision = readRevision
	wait := timeUntilSwitch(changes)
	if wait > 0 {
		// Heartbeats are not read meanwhile.
		feed.pulse.beat(wait + r.stream.silence)
	}
	if !sleep(ctx, wait) {
		return context.Cause(ctx)
	}
	var changed []*follower
	outcomes := map[*follower]error{}
	for _, change := range changes {
		changed = append(changed, feed.apply(&change, readRevision, outcomes)...)
	}
	if isFirst {
		feed.clearProblems(changes)
	}
	r.source.show(feed)
	feed.client.show(changed)
	if isFirst {
		r.stream.feed(&feed.pulse)
	}
	for each, outcome := range outcomes {
		each.hear(outcome)
	}
	return nil
}

// keepsNewerData reports whether a member that is cut off lacks what another one has sent. That is
// no restore. Values that are being opened start from their cache if it is newer.
func (f *feed) keepsNewerData(readRevision int64) bool {
	isAhead := readRevision < f.readRevision
	for _, each := range f.followers(false) {
		if each.useNewerCache(readRevision) {
			each.hear(errOlderCopy)
		}
		isAhead = isAhead || each.isAheadOf(readRevision)
	}
	return isAhead
}

// restored lets live values accept lower revisions. The client reports each restore once, not for each feed.
func (f *feed) restored(generation uint64) {
	f.client.mu.Lock()
	defer f.client.mu.Unlock()
	f.restores++
	if generation == 0 || generation != f.client.reportedGeneration {
		f.client.log().Warn("meridian: the cluster was restored or recovered; live values follow it")
	}
	f.client.reportedGeneration = generation
}

// timeUntilSwitch returns how long to wait until all instances use the documents of a rollout. Members announce it seconds before.
func timeUntilSwitch(changes []documentEvent) time.Duration {
	wait := time.Duration(0)
	for _, change := range changes {
		if change.Rollout != nil {
			at, _ := change.Rollout.FromUnixMs.Int64()
			wait = max(wait, time.Until(time.UnixMilli(at)))
		}
	}
	return min(wait, switchWaitMax)
}

// apply gives an event to the live values of its document, and returns those that have changed. It notes for each why it has no
// document, or nil.
func (f *feed) apply(change *documentEvent, readRevision int64, outcomes map[*follower]error) (changed []*follower) {
	isMissing := len(change.Content) == 0
	isPrepared := change.Rollout != nil && change.Rollout.Prepare
	f.client.mu.Lock()
	entry := f.find(change)
	if entry == nil {
		f.client.mu.Unlock()
		return nil
	}
	followers, restores := slices.Clone(entry.followers), f.restores
	if !isPrepared {
		entry.id, entry.problem = change.ID, nil
	}
	if isMissing {
		entry.problem = change.problem()
	}
	problem := entry.problem
	f.client.mu.Unlock()
	if isMissing {
		for _, each := range followers {
			outcomes[each] = problem
			if problem.Status == http.StatusNotFound {
				each.stream.Store(&f.pulse)
				each.missing(problem, readRevision, restores)
			} else {
				each.lost(problem, "")
			}
		}
		return nil
	}
	found := change.asContent(readRevision)
	for _, each := range followers {
		outcomes[each] = nil
		if isPrepared {
			each.prepare(found)
		} else if each.accept(found, restores) {
			changed = append(changed, each)
		}
	}
	return changed
}

// find needs the lock of the client.
func (f *feed) find(change *documentEvent) *followedDocument {
	if f.isSingle {
		for _, entry := range f.documents {
			return entry
		}
	}
	return f.documents[change.Application+"/"+change.Document]
}

// clearProblems is called after the first round of a stream, in which members name all documents that are missing.
func (f *feed) clearProblems(changes []documentEvent) {
	if f.isSingle {
		return
	}
	named := map[string]bool{}
	for _, change := range changes {
		named[change.Application+"/"+change.Document] = true
	}
	f.client.mu.Lock()
	defer f.client.mu.Unlock()
	for name, entry := range f.documents {
		if !named[name] {
			entry.problem = nil
		}
	}
}
