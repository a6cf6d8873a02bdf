package meridian

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// registrationsMax is the number of watches that members allow on one stream.
	registrationsMax = 65_536
	// stepsMax limits the keys of one transaction.
	stepsMax = 64
	// ownLeasesMax limits the leases that a client recognises as its own after their loss.
	ownLeasesMax = 1024
	// registrarTick is how often the registrar looks for lost leases, and its watch for new keys.
	registrarTick = 500 * time.Millisecond
	// checkPause is the time until a key is compared again after a permanent error, or if it cannot be watched.
	checkPause = 3 * time.Second
)

// registrar keeps all registered keys of a client, with one request at a time, one stream, and one lease for each time to live:
//
//	new or closed registration, event, new stream, lost lease --> the key is due --> a step compares it and corrects it
//
// Only steps decide who has a key. Events merely say when to look.
type registrar struct {
	client *Client
	wake   chan struct{}

	mu        sync.Mutex
	claims    map[string]*claim
	isRunning bool

	// Only the goroutine of the registrar uses these.
	leases    map[leaseUse]*Lease
	ownLeases []int64
}

// leaseUse selects a lease. The key is empty for one that registrations share.
type leaseUse struct {
	ttl time.Duration
	key string
}

// add makes a registration the owner of its key, and returns the earlier one or nil.
func (r *registrar) add(key string, owner *Registration) (*Registration, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isRunning {
		r.wake, r.claims, r.leases = make(chan struct{}, 1), map[string]*claim{}, map[leaseUse]*Lease{}
		r.isRunning = r.client.start(r.run) && r.client.start(func() { r.watch(r.client.ctx) })
	}
	if !r.isRunning || r.client.ctx.Err() != nil {
		return nil, errClosed
	}
	c := r.claims[key]
	if c == nil {
		if len(r.claims) >= registrationsMax {
			return nil, invalidArgument("a client has at most %d registrations: close some", registrationsMax)
		}
		c = &claim{key: key, state: Waiting, removed: make(chan struct{})}
		r.claims[key] = c
	}
	replaced := c.owner
	owner.claim, c.owner, c.isDue = c, owner, true
	signal(r.wake)
	return replaced, nil
}

// replace gives the key of a registration to another one, or to nil for its deletion. It returns false if that is not the owner.
func (r *registrar) replace(owner, next *Registration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if owner.claim.owner != owner {
		return false
	}
	if next != nil && next.isClosed.Load() {
		next = nil
	}
	owner.claim.owner, owner.claim.isDue = next, true
	signal(r.wake)
	return true
}

// run lasts as long as the client, whose end revokes the leases.
func (r *registrar) run() {
	ctx := r.client.ctx
	ticks := time.NewTicker(registrarTick)
	defer ticks.Stop()
	for failures := 0; ctx.Err() == nil; {
		steps := r.dueSteps()
		if len(steps) == 0 {
			r.revokeUnused()
			select {
			case <-r.wake:
			case <-ticks.C:
			case <-ctx.Done():
			}
		} else if err := r.take(ctx, steps); err == nil {
			failures = 0
		} else {
			r.repeat(steps)
			if failures == 0 && ctx.Err() == nil {
				r.client.log().Warn("meridian: registrations cannot be written; the client keeps trying", "key", steps[0].claim.key, "error", err)
			}
			sleep(ctx, pauseAfter(failures)+asError(err).requestedPause())
			failures++
		}
	}
}

func (r *registrar) dueSteps() (steps []step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, c := range r.claims {
		if !c.needsStep(now) {
			continue
		}
		if steps = append(steps, c.begin()); len(steps) == stepsMax {
			break
		}
	}
	return steps
}

func (r *registrar) repeat(steps []step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range steps {
		s.claim.isDue = true
	}
}

// take sends steps. It returns an error if members do not answer; permanent errors belong to single keys.
func (r *registrar) take(ctx context.Context, steps []step) error {
	var together []step
	// All keys would get the same refusal.
	refusals := map[time.Duration]error{}
	for _, s := range steps {
		var err error
		if s.owner != nil {
			if err = refusals[s.owner.ttl]; err == nil {
				s.lease, err = r.leaseFor(ctx, s)
				refusals[s.owner.ttl] = err
			}
		}
		switch {
		case err != nil:
		case s.owner == nil && s.claim.lease == nil:
			// The key was never sent.
			r.finish(s, true, nil)
		case s.isBlind:
			err = r.takeBlind(ctx, s)
		default:
			together = append(together, s)
		}
		if err != nil && !asError(err).isLasting() {
			return err
		} else if err != nil {
			r.refused(s, err)
		}
	}
	return r.send(ctx, together)
}

// takeBlind writes a key that the caller may not read, once for each lease and value. Revoking the lease deletes it.
func (r *registrar) takeBlind(ctx context.Context, s step) (err error) {
	if s.owner == nil {
		r.revoke(func(use leaseUse) bool { return use.key == s.claim.key })
	} else if _, err = r.client.KV().put(ctx, s.put()); err != nil {
		return err
	}
	r.finish(s, true, nil)
	return nil
}

// send takes steps in one transaction, and one by one if members refuse that.
func (r *registrar) send(ctx context.Context, steps []step) error {
	if len(steps) == 0 {
		return nil
	}
	var operations []any
	for _, s := range steps {
		operations = append(operations, map[string]any{"request_txn": s.transaction()})
	}
	var done struct {
		Responses []struct {
			Step txnResponse `json:"response_txn"`
		} `json:"responses"`
	}
	kv := r.client.KV()
	err := kv.send(ctx, jsonRequest(http.MethodPost, "/v3/kv/txn", map[string]any{"success": operations}), &done)
	switch {
	case err == nil && len(done.Responses) != len(steps):
		return &Error{Code: CodeUnavailable, Message: "the answer of the member is incomplete"}
	case err == nil:
		for at, response := range done.Responses {
			r.finish(steps[at], response.Step.Succeeded, response.Step.result(txnRequest{}).lastEntry())
		}
		return nil
	case !asError(err).isLasting():
		return err
	case asError(err).Status == http.StatusUnauthorized || asError(err).Code == codeLeaseNotFound && haveOneLease(steps):
		for _, s := range steps {
			r.refused(s, err)
		}
		return nil
	case len(steps) > 1:
		for at := range steps {
			if err := r.send(ctx, steps[at:at+1]); err != nil {
				return err
			}
		}
		return nil
	}
	if s := steps[0]; s.owner != nil && asError(err).Status == http.StatusForbidden {
		// A comparison needs the permission to read.
		if _, denial := kv.Get(ctx, s.claim.key); denial != nil && !asError(denial).isLasting() {
			return denial
		} else if denial != nil {
			s.isBlind = true
			return r.take(ctx, []step{s})
		}
	}
	r.refused(steps[0], err)
	return nil
}

func haveOneLease(steps []step) bool {
	return !slices.ContainsFunc(steps, func(s step) bool { return s.lease != steps[0].lease })
}

// finish records that a step has changed its key, or the entry that it has found.
func (r *registrar) finish(s step, isChanged bool, found *Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := s.claim
	isOwn := found != nil && slices.Contains(r.ownLeases, found.Lease)
	c.state, c.ownLease, c.isBlind = Waiting, 0, s.isBlind
	switch {
	case s.owner != nil && (isChanged || found != nil && c.isOwnEntry(*found)):
		if c.state, c.ownLease = Registered, s.lease.id; c.isWarned {
			r.client.log().Info("meridian: a key is registered now", "key", c.key)
		}
		c.isWarned, c.isTakenWarned = false, false
	case isOwn:
		// The key has an earlier lease or value of this client, which the next step replaces.
		c.ownLease, c.isDue = found.Lease, true
		return
	case s.owner == nil:
		r.remove(c)
		return
	case found == nil || found.Lease == 0:
		c.isDue = true
		return
	default:
		if c.state = Taken; !c.isTakenWarned {
			r.client.log().Warn("meridian: another process has registered this key; it is written when that registration ends", "key", c.key)
		}
		c.isWarned, c.isTakenWarned = true, true
	}
	if !c.isWatched && !c.isBlind {
		c.checkAt = time.Now().Add(checkPause)
	}
	s.owner.tell(nil)
}

// refused records a permanent error of a step.
func (r *registrar) refused(s step, err error) {
	isLeaseGone := s.lease != nil && asError(err).Code == codeLeaseNotFound
	if isLeaseGone {
		r.revoke(func(use leaseUse) bool { return r.leases[use] == s.lease })
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c := s.claim
	switch {
	case isLeaseGone:
		c.isDue = true
	case s.owner == nil && asError(err).Status == http.StatusForbidden:
		// The key was never written, or its lease cannot be renewed any more.
		r.remove(c)
	default:
		c.checkAt = time.Now().Add(checkPause)
		if c.lease == nil || c.ownLease != c.lease.id {
			c.state = Waiting
		}
		if (s.owner == nil || !s.owner.tell(err)) && !c.isWarned {
			c.isWarned = true
			r.client.log().Warn("meridian: a registration is refused; the client keeps trying", "key", c.key, "error", err)
		}
	}
}

// remove forgets a deleted key, unless it was registered again meanwhile. It needs the lock.
func (r *registrar) remove(c *claim) {
	if c.owner == nil && r.claims[c.key] == c {
		delete(r.claims, c.key)
		close(c.removed)
	}
}

// leaseFor returns the lease for a step, which is new after a loss.
func (r *registrar) leaseFor(ctx context.Context, s step) (*Lease, error) {
	use := leaseUse{ttl: s.owner.ttl}
	if s.isBlind {
		use.key = s.claim.key
	}
	lease := r.leases[use]
	if lease == nil || lease.isLost() {
		var err error
		if lease, err = r.client.KV().Lease(ctx, use.ttl); err != nil {
			return nil, err
		}
		r.leases[use] = lease
		r.ownLeases = append(r.ownLeases[max(len(r.ownLeases)+1-ownLeasesMax, 0):], lease.id)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := s.claim; c.lease != lease {
		c.lease, c.state = lease, Waiting
	}
	return lease, nil
}

// revokeUnused ends the leases that no key has any more.
func (r *registrar) revokeUnused() {
	used := map[int64]bool{}
	r.mu.Lock()
	for _, c := range r.claims {
		if used[c.ownLease] = true; c.lease != nil {
			used[c.lease.id] = true
		}
	}
	r.mu.Unlock()
	r.revoke(func(use leaseUse) bool { return !used[r.leases[use].id] })
}

func (r *registrar) revoke(isSelected func(leaseUse) bool) {
	for use, lease := range r.leases {
		if isSelected(use) {
			lease.Close()
			delete(r.leases, use)
		}
	}
}
