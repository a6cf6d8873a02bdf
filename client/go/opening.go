package meridian

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// startPatience is how long opening waits for a member if there is a cached value or a default.
const startPatience = 2 * time.Second

const (
	// writePatience is how long opening waits until the value is in the cache, because os.Exit would not.
	writePatience = time.Second
	// awaitedWritesMax is the number of values for which it does so. A program with more would start slowly.
	awaitedWritesMax = 16
)

// open gets the first value, and follows the document from then on.
func (f *follower) open(ctx context.Context, hasDefault bool) error {
	defer f.isOpen.Store(true)
	hasCached := f.file != nil && f.file.exists()
	if err := f.readFirst(ctx, hasDefault || hasCached); err != nil {
		if err := f.substitute(ctx, asError(err), hasDefault, hasCached); err != nil {
			f.close()
			return err
		}
	}
	// Other kinds are followed since their first read.
	if f.document.kind == plainKind {
		if err := f.client.follow(f); err != nil {
			return err
		}
	}
	f.client.reports.changed()
	f.joinOthers(ctx)
	return nil
}

// joinOthers fits a value from the cache to the others of its folder, or stores a current one with them.
func (f *follower) joinOthers(ctx context.Context) {
	switch {
	case f.isFromDisk.Load():
		f.client.states.fit()
	case f.file != nil:
		f.client.states.keep()
		if len(f.client.followers()) <= awaitedWritesMax {
			ctx, cancel := context.WithTimeout(ctx, writePatience)
			defer cancel()
			f.client.caches.wait(ctx)
		}
	}
}

// substitute lets the value start without a valid document. It returns an error if that is not possible.
func (f *follower) substitute(ctx context.Context, problem *Error, hasDefault, hasCached bool) error {
	if f.mustUncache(problem) {
		// Not in the background, because a program without its value is about to end.
		f.setCacheTrouble(f.file.removeWithStates())
	}

	isInvalid := problem.Code == CodeInvalidDocument
	switch {
	case errors.Is(ctx.Err(), context.Canceled) || problem.isOwn():
		return problem
	case problem.Status == http.StatusNotFound && hasDefault:
		f.missing(problem, 0, 0)
		return nil
	case problem.isLasting() && f.document.kind == flagsKind:
		// Members may still evaluate them.
		return nil
	case problem.isLasting():
		return problem
	case hasCached && f.useCached(isInvalid) || hasDefault:
	case hasCached && !isInvalid:
		// The cached value cannot be used, so only a member can help.
		return withCacheTrouble(f.readFirst(ctx, false), f.currentStatus().CacheTrouble)
	default:
		return problem
	}
	if !isInvalid {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.status.State == Connected {
			// The stream was faster.
			return nil
		}
		f.status.Trouble = problem
		f.log().Warn("meridian: a live value starts without a member", "document", f.document.String(), "state", f.status.State, "error", problem)
	}
	return nil
}

// readFirst asks members for the document. If another value is available, it waits only briefly: all documents of a program together
// wait once.
func (f *follower) readFirst(ctx context.Context, hasAlternative bool) error {
	if hasAlternative {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, startPatience-min(f.client.members.silence(), startPatience))
		defer cancel()
	}
	err := f.refresh(ctx, true)
	isMissing := err != nil && asError(err).Status == http.StatusNotFound
	if isMissing && hasAlternative && f.document.kind == plainKind && f.file != nil && f.file.exists() {
		// The cached document may have been created during a cut, so a current member has to confirm this.
		return f.refresh(ctx, false)
	}
	return err
}

// useNewerCache starts from the cache if that is ahead of a member that is cut off.
func (f *follower) useNewerCache(readRevision int64) bool {
	if f.file == nil || f.isOpen.Load() {
		return false
	}
	entry, err := f.file.read()
	return err == nil && readRevision < entry.content.readRevision && f.useCached(false)
}

// refresh reads the document, and fails if it cannot be used.
func (f *follower) refresh(ctx context.Context, allowsStale bool) error {
	if f.document.kind != plainKind {
		err := f.awaitStream(ctx)
		if trouble := f.currentStatus().Trouble; err == nil && !allowsStale && trouble != nil && asError(trouble).Code == codeCutOff {
			return trouble
		}
		return err
	}
	found, from, err := f.document.fetch(ctx, allowsStale)
	if err != nil {
		return err
	}
	if from.Code == codeCutOff && f.useNewerCache(found.readRevision) {
		return errOlderCopy
	}
	f.mu.Lock()
	restores := f.restores
	f.mu.Unlock()
	f.accept(found, restores)
	if state, why := from.trouble(); why != nil {
		f.lost(why, state)
	} else {
		f.read.beat(missedHeartbeats * heartbeat)
		f.connected()
	}
	// Also if the stream has accepted the same document, and not shown it yet.
	f.client.show([]*follower{f})
	if rejected := f.currentStatus().Rejected; rejected != nil {
		return rejection(f.document, rejected.why)
	}
	return nil
}

// awaitStream lets the stream send the document again, and waits for it. Flags and secrets have their form only there.
func (f *follower) awaitStream(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	heard := make(chan error, 1)
	f.mu.Lock()
	f.waiting[heard] = true
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.waiting, heard)
	}()
	if err := f.client.follow(f); err != nil {
		return err
	}
	select {
	case err := <-heard:
		return err
	case <-f.client.ctx.Done():
		return errClosed
	case <-ctx.Done():
	}
	if trouble := f.currentStatus().Trouble; trouble != nil {
		return trouble
	}
	return f.client.members.unavailable(asError(ctx.Err()))
}

// hear tells those who wait for the stream that it has sent the document, or why there is none.
func (f *follower) hear(outcome error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if outcome == nil && f.status.Rejected != nil {
		outcome = rejection(f.document, f.status.Rejected.why)
	}
	for heard := range f.waiting {
		heard <- outcome
	}
	clear(f.waiting)
}
