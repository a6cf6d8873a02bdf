package meridian

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"time"
)

// revokeTimeout is shorter than the time that [Client.Close] waits. A lease that is not revoked expires.
const revokeTimeout = 1500 * time.Millisecond

const codeLeaseNotFound = "LEASE_NOT_FOUND"

// Lease deletes its keys when it ends. One of [KV.Lease] renews itself until it or the client is
// closed, and outlasts a crash by its time to live. One of [KV.Grant] is never renewed.
type Lease struct {
	kv     KV
	id     int64
	ttl    time.Duration
	cancel context.CancelFunc
	// done is closed when it is revoked or lost.
	lost, done chan struct{}
	// confirmed lasts until the lease would expire without a further renewal.
	confirmed pulse
}

type wireLease struct {
	ID  int64 `json:"ID,string"`
	TTL int64 `json:"TTL,omitempty,string"`
}

// Lease creates a lease that lasts for ttl, in whole seconds, after its last renewal.
func (kv KV) Lease(ctx context.Context, ttl time.Duration) (*Lease, error) {
	began := time.Now()
	lease, err := kv.grant(ctx, ttl)
	if err != nil {
		return nil, err
	}
	renewing, cancel := context.WithCancel(kv.client.ctx)
	lease.cancel = cancel
	if time.Since(began) > lease.ttl/3 {
		// The search for a member has used too much of the time.
		if began, _, err = lease.renew(ctx, 0); err != nil {
			cancel()
			return nil, err
		}
	}
	lease.confirmed.beat(time.Until(began.Add(lease.ttl)))
	if !kv.client.start(func() { lease.run(renewing, began) }) {
		return nil, errClosed
	}
	return lease, nil
}

// grant creates a lease at the members.
func (kv KV) grant(ctx context.Context, ttl time.Duration) (*Lease, error) {
	if ttl < time.Second {
		return nil, invalidArgument("a lease lasts at least one second, not %v", ttl)
	}
	// With its own ID, a lease is known although the answer was lost.
	granted := wireLease{ID: 1 + rand.Int64N(1<<62), TTL: int64((ttl + time.Second - 1) / time.Second)}
	if err := kv.write(ctx, "/v3/lease/grant", granted, &granted); err != nil && asError(err).Code != "ALREADY_APPLIED" {
		return nil, err
	}
	return &Lease{kv: kv, id: granted.ID, ttl: time.Duration(granted.TTL) * time.Second, lost: make(chan struct{}), done: make(chan struct{})}, nil
}

// ID returns the number of the lease, as in [Entry.Lease].
func (l *Lease) ID() int64 { return l.id }

// Put writes a key that ends with the lease, and returns the revision.
func (l *Lease) Put(ctx context.Context, key string, value []byte) (int64, error) {
	return l.kv.put(ctx, putRequest{Key: []byte(key), Value: value, Lease: l.id})
}

// Lost is closed when the members no longer have the lease, or its time has passed without a renewal. It never returns.
func (l *Lease) Lost() <-chan struct{} { return l.lost }

// Close revokes the lease, which deletes its keys.
func (l *Lease) Close() {
	l.cancel()
	<-l.done
}

// isLost is also true for a closed lease.
func (l *Lease) isLost() bool { return isDone(l.done) }

// run renews the lease after each third of its time. The time counts from the request, because the answer can be late.
func (l *Lease) run(ctx context.Context, renewed time.Time) {
	defer close(l.done)
	defer l.cancel()
	for sleep(ctx, time.Until(renewed.Add(l.ttl/3))) {
		var isAlive bool
		if renewed, isAlive = l.renewUntil(ctx, renewed.Add(l.ttl)); !isAlive && ctx.Err() == nil {
			l.kv.client.log().Warn("meridian: a lease is lost", "lease", l.id)
			l.confirmed.stop()
			close(l.lost)
			return
		} else if isAlive {
			l.confirmed.beat(time.Until(renewed.Add(l.ttl)))
		}
	}
	l.confirmed.stop()
	l.revoke()
}

func (l *Lease) revoke() {
	ending, cancel := context.WithTimeout(context.Background(), revokeTimeout)
	defer cancel()
	call := jsonRequest(http.MethodPost, "/v3/lease/revoke", wireLease{ID: l.id})
	call.class = controlTraffic
	if err := l.kv.sendWrite(ending, call, &struct{}{}); err != nil && asError(err).Code != codeLeaseNotFound {
		l.kv.client.log().Warn("meridian: a lease is not revoked, and expires by itself", "lease", l.id, "error", err)
	}
}

// renewUntil returns when the successful attempt began, or that there was none.
func (l *Lease) renewUntil(ctx context.Context, expiry time.Time) (time.Time, bool) {
	ctx, cancel := context.WithDeadline(ctx, expiry)
	defer cancel()
	for failures := 0; ; failures++ {
		// A slow member can answer, and two silent ones leave time for a third.
		sent, isAlive, err := l.renew(ctx, l.ttl/4)
		if err == nil || !sleep(ctx, pauseAfter(failures)) {
			return sent, isAlive
		}
	}
}

func (l *Lease) renew(ctx context.Context, attemptMin time.Duration) (sent time.Time, isAlive bool, err error) {
	call := jsonRequest(http.MethodPost, "/v3/lease/keepalive", wireLease{ID: l.id})
	call.class, call.isUrgent, call.attemptMin = controlTraffic, true, attemptMin
	found, err := l.kv.client.members.do(ctx, call)
	if err != nil {
		return sent, false, err
	}

	var line struct {
		Result *wireLease `json:"result"`
	}
	if err := json.Unmarshal(found.body, &line); err != nil {
		return sent, false, unreadable(err)
	}
	if line.Result == nil {
		return sent, false, errEnded
	}
	return found.sent, line.Result.TTL > 0, nil
}
