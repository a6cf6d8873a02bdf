package meridian

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"
)

var errEmptyElection = invalidArgument("the name of an election cannot be empty")

// Election chooses one leader among its candidates, and lets everybody read the leader's value. It
// is a [Lock] whose keys have values, so it is compatible with etcd's concurrency.Election.
type Election struct {
	kv   KV
	name string
}

// Election selects an election. It sends no request.
func (kv KV) Election(name string) Election { return Election{kv, name} }

// Leadership lasts until it is resigned or lost. Guard the leader's writes with [Lock.Held].
type Leadership struct{ *Lock }

// Campaign waits until this candidate leads, in the order of arrival. If the context ends first, it
// withdraws and returns the cause. The leadership outlasts a crash of the service by ttl.
func (e Election) Campaign(ctx context.Context, value []byte, ttl time.Duration) (*Leadership, error) {
	if e.name == "" {
		return nil, errEmptyElection
	}
	lock, err := e.kv.lock(ctx, e.name, value, ttl, true)
	if err != nil {
		return nil, err
	}
	return &Leadership{lock}, nil
}

// Proclaim replaces the leader's value without a new election. After the end of the leadership, it
// fails with [CodeLeaseLost].
func (l *Leadership) Proclaim(ctx context.Context, value []byte) error {
	result, err := l.lease.kv.Transact(ctx, Transaction{When: []Condition{l.Held()}, Then: []Operation{l.lease.OpPut(l.key, value)}})
	if err == nil && !result.Succeeded || err != nil && asError(err).Code == codeLeaseNotFound {
		return &Error{Code: CodeLeaseLost, Message: fmt.Sprintf("the leadership with the key %q has ended", l.key), Hint: "campaign again"}
	}
	return err
}

// Resign lets the next candidate lead. It is the same as [Lock.Close].
func (l *Leadership) Resign() { l.Close() }

// Leader returns the entry of the leader; nil if there is no candidate. Its CreateRevision is the
// leader's fencing token.
func (e Election) Leader(ctx context.Context) (*Entry, error) {
	if e.name == "" {
		return nil, errEmptyElection
	}
	found, err := e.kv.Range(ctx, Range{Prefix: e.name + "/", OrderBy: ByCreateRevision, Limit: 1})
	if err != nil || len(found.Entries) == 0 {
		return nil, err
	}
	return &found.Entries[0], nil
}

// Observe returns the present leader, and then each new leader and each proclaimed value; nil while
// there is no candidate. After a compaction or a restore, it continues with the present leader.
//
// An error is the last element: a failure of the first read, a refusal of the member, the cause of
// the context's end, or [CodeClosed].
func (e Election) Observe(ctx context.Context) iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		if e.name == "" {
			yield(nil, errEmptyElection)
			return
		}

		o := observer{Election: e, yield: yield}
		for failures := 0; ; failures++ {
			err := o.follow(ctx)
			if err == errLeft {
				return
			}
			isFinal := !o.hasReported || asError(err).isOwn() || asError(err).isLasting()
			if isFinal && !errors.Is(err, ErrRevisionUnavailable) {
				yield(nil, err)
				return
			}
			if !sleep(ctx, pauseAfter(failures)) {
				yield(nil, context.Cause(ctx))
				return
			}
		}
	}
}

// observer finds the leader in a copy of the candidates.
type observer struct {
	Election
	yield       func(*Entry, error) bool
	candidates  map[string]Entry
	reported    Entry
	hasReported bool
}

// follow lists the candidates and watches them. It returns why that has ended.
func (o *observer) follow(ctx context.Context) error {
	prefix := o.name + "/"
	o.candidates = map[string]Entry{}
	header, err := o.kv.scan(ctx, rangeRequest{keyRange: prefixRange(prefix), class: streamTraffic}, func(entry Entry) bool {
		o.candidates[entry.Key] = entry
		return true
	})
	if err != nil {
		return err
	}
	if !o.report() {
		return errLeft
	}

	for batch, err := range o.kv.WatchPrefixAfter(ctx, prefix, header.Revision) {
		if err != nil {
			return err
		}
		for at, event := range batch.Events {
			if event.Deleted {
				delete(o.candidates, event.Key)
			} else {
				o.candidates[event.Key] = event.Entry
			}
			// A candidate that is deleted together with the leader has never led.
			endsRevision := at+1 == len(batch.Events) || batch.Events[at+1].Revision != event.Revision
			if endsRevision && !o.report() {
				return errLeft
			}
		}
	}
	return errLeft
}

// report yields the leader if it has changed. It returns false if the caller has left its loop.
func (o *observer) report() bool {
	var leader Entry
	for _, candidate := range o.candidates {
		if leader.Key == "" || candidate.CreateRevision < leader.CreateRevision {
			leader = candidate
		}
	}
	if o.hasReported && leader.Key == o.reported.Key && leader.Revision == o.reported.Revision {
		return true
	}

	o.reported, o.hasReported = leader, true
	if leader.Key == "" {
		return o.yield(nil, nil)
	}
	return o.yield(&leader, nil)
}
