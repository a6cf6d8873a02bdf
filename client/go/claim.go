package meridian

import (
	"bytes"
	"strconv"
	"time"
)

// noLease is the ID of no lease, so a step that expects it only reads the key.
const noLease = -1

// claim is what a client knows about a registered key. The lock of the registrar guards it.
type claim struct {
	key string
	// owner is nil while the key has to be deleted.
	owner *Registration
	// removed is closed after that.
	removed chan struct{}

	// state is the result of the last step, and lease the one that the step used.
	state RegistrationState
	lease *Lease
	// ownLease is the ID of a lease of this client on which the key was seen last; otherwise zero.
	ownLease int64
	// isDue says that the key may have changed since the last step began. Otherwise the next step is at checkAt, if that is not zero.
	isDue   bool
	checkAt time.Time
	// isBlind says that the caller may not read the key. It then has a lease of its own, whose end deletes no key of another process.
	isBlind bool
	// These say that the log has a problem since the key was written last, and that it has named another process.
	isWarned, isTakenWarned bool

	// isInStream says that the current stream asks for the key, and isWatched that the member has accepted that.
	isInStream, isWatched bool
	// watchAt is the time before which a refused watch is not tried again.
	watchAt time.Time
}

// needsStep reports whether the key has to be compared with the cluster now.
func (c *claim) needsStep(now time.Time) bool {
	return c.isDue || !c.checkAt.IsZero() && !now.Before(c.checkAt) || c.checkAt.IsZero() && c.lease != nil && c.lease.isLost()
}

func (c *claim) wantsWatch(now time.Time) bool {
	return c.owner != nil && c.lease != nil && !c.isBlind && !now.Before(c.watchAt)
}

// isOwnEntry reports whether an entry is what the registration wants.
func (c *claim) isOwnEntry(entry Entry) bool {
	return c.owner != nil && c.lease != nil && entry.Lease == c.lease.id && bytes.Equal(entry.Value, c.owner.value)
}

// step is one attempt to write or delete a key. It can be repeated without harm, so it needs no request id.
type step struct {
	claim *claim
	// owner and lease are nil for a deletion.
	owner *Registration
	lease *Lease
	// expected is the lease that the key must have. Zero stands for an absent key and for one without a lease.
	expected int64
	isBlind  bool
}

// begin returns the next step without its lease.
func (c *claim) begin() step {
	c.isDue, c.checkAt = false, time.Time{}
	s := step{claim: c, owner: c.owner, expected: c.ownLease, isBlind: c.isBlind && !c.lease.isLost()}
	switch {
	case c.owner == nil && c.ownLease == 0:
		s.expected = noLease
	case c.owner != nil && c.state == Registered:
		// The key is probably in order, and writing it again would disturb its watchers.
		s.expected = 0
	}
	return s
}

func (s step) put() putRequest {
	return putRequest{Key: []byte(s.claim.key), Value: s.owner.value, Lease: s.lease.id}
}

// transaction changes the key if it has the expected lease, and otherwise reads it.
func (s step) transaction() map[string]any {
	type fields = map[string]any
	key := keyRange{Key: []byte(s.claim.key)}
	change := fields{"request_delete_range": key}
	if s.owner != nil {
		change = fields{"request_put": s.put()}
	}
	return fields{
		"compare": []any{fields{"key": key.Key, "target": "LEASE", "lease": strconv.FormatInt(s.expected, 10)}},
		"success": []any{change},
		"failure": []any{fields{"request_range": key}},
	}
}

// unwatch lets the key be compared regularly, until a watch begins again.
func (c *claim) unwatch() {
	if c.isWatched && c.checkAt.IsZero() {
		c.checkAt = time.Now().Add(checkPause)
	}
	c.isInStream, c.isWatched = false, false
}
