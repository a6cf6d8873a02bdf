package meridian

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	memberProbeTimeout = 2 * time.Second
	// The shortest times between two probes of a member: after failures, and to find a better member.
	surveyInterval, reviewInterval = time.Second, 5 * time.Second
	// failedTime is up to twice as long at random, so that programs do not return together.
	failedTime = 5 * time.Second
)

// rank says how suitable a member is. The lowest is the best.
type rank int

const (
	rankNear rank = iota
	rankDistant
	rankCutOff
	rankFailed
	rankSilent
)

// rankPatience is how long requests wait for further answers after one of this rank. Even the best
// one waits for its equals, because all programs would otherwise use the fastest member.
var rankPatience = [...]time.Duration{
	rankNear:    25 * time.Millisecond,
	rankDistant: 250 * time.Millisecond,
	rankCutOff:  time.Second,
	rankFailed:  time.Second,
	rankSilent:  memberProbeTimeout,
}

type rankedMember struct {
	// health is the result of the last probe, regardless of the region.
	health                rank
	region                string
	hasAnswered, isProbed bool
	// isAwaited says that it counts as silent until its probe is answered, and that requests wait.
	isAwaited             bool
	probedAt, failedUntil time.Time
}

// ranking is the order in which a client uses its members: see "Regions" in
// docs/clients/behaviour.md.
//
// All members are probed side by side at the start and after a failure, so no request has to find
// out which of them are silent. Otherwise only those are probed that could be better than the one
// in use. Requests and heartbeats start the probes; there is no timer.
type ranking struct {
	// probe runs in a goroutine of its own, and calls record.
	probe func(at int)

	mu      sync.Mutex
	region  string
	members []rankedMember
	// order decides between equals. The member in use is the first one.
	order    []int
	decideAt time.Time
	// recorded is closed and replaced at the end of each probe.
	recorded chan struct{}
}

func newRanking(count int, probe func(at int)) *ranking {
	return &ranking{probe: probe, members: make([]rankedMember, count), order: rand.Perm(count), recorded: make(chan struct{})}
}

// prefer sets the region of the program, unless it has one.
func (r *ranking) prefer(region string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.region = cmp.Or(r.region, region)
}

// ordered returns the members, beginning with the best one.
func (r *ranking) ordered() []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(r.order), func(one, other int) int { return cmp.Compare(r.rank(one), r.rank(other)) })
}

// use prefers a member to its equals.
func (r *ranking) use(at int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.order = slices.Insert(r.without(at), 0, at)
	r.review(r.rank(at))
}

// fail avoids a member for some seconds, and at least for the pause that it has asked for.
func (r *ranking) fail(at int, pause time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members[at].failedUntil = time.Now().Add(max(pause, failedTime+rand.N(failedTime)))
	r.order = append(r.without(at), at)
	r.survey()
}

// noteStale notes an answer from old data. The other members may be out of reach now, too.
func (r *ranking) noteStale(at int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members[at].health != rankCutOff {
		r.members[at].health = rankCutOff
		r.survey()
	}
}

func (r *ranking) isCutOff(at int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.members[at].health == rankCutOff
}

// isOutranked reports whether a stream should leave its member. Failures of other requests are no
// reason.
func (r *ranking) isOutranked(at int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	own := r.standing(at)
	r.review(own)
	return slices.ContainsFunc(r.order, func(other int) bool { return r.rank(other) < min(own, rankFailed) })
}

// settle waits until enough probes are answered to choose a member, at most for the limit.
func (r *ranking) settle(ctx context.Context, limit time.Duration) {
	deadline := time.Now().Add(limit)
	for ctx.Err() == nil {
		r.mu.Lock()
		if r.decideAt.IsZero() {
			r.survey()
		}
		isOpen := slices.ContainsFunc(r.members, func(member rankedMember) bool { return member.isAwaited })
		left, recorded := min(time.Until(deadline), time.Until(r.decideAt)), r.recorded
		r.mu.Unlock()

		if !isOpen || left <= 0 {
			return
		}
		select {
		case <-recorded:
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
}

// record ends a probe; headers is nil without an answer. Agents and earlier members count as
// current, and have no region.
func (r *ranking) record(at int, headers http.Header) {
	r.mu.Lock()
	defer r.mu.Unlock()
	member := &r.members[at]
	member.isProbed, member.isAwaited = false, false
	switch {
	case headers == nil:
		member.health = rankSilent
	case !isMarked(headers):
		member.health = rankFailed
	default:
		member.health, member.region, member.hasAnswered = rankNear, headers.Get("Meridian-Region"), true
		if headers.Get("Meridian-Current") == "false" {
			member.health = rankCutOff
		}
	}

	if end := time.Now().Add(rankPatience[r.rank(at)]); end.Before(r.decideAt) {
		r.decideAt = end
	}
	close(r.recorded)
	r.recorded = make(chan struct{})
}

// The following methods need the lock.

func (r *ranking) without(at int) []int {
	return slices.DeleteFunc(r.order, func(other int) bool { return other == at })
}

func (r *ranking) distance(at int) rank {
	if r.region != "" && r.members[at].hasAnswered && r.members[at].region != r.region {
		return rankDistant
	}
	return rankNear
}

func (r *ranking) standing(at int) rank { return max(r.members[at].health, r.distance(at)) }

func (r *ranking) rank(at int) rank {
	if r.members[at].isAwaited {
		return rankSilent
	}
	if time.Now().Before(r.members[at].failedUntil) {
		return max(r.standing(at), rankFailed)
	}
	return r.standing(at)
}

func (r *ranking) survey() {
	// Each probe costs a TLS handshake, which a cluster without a leader may be too busy for.
	interval := reviewInterval
	if slices.ContainsFunc(r.members, func(member rankedMember) bool { return member.health < rankCutOff }) {
		interval = surveyInterval
	}
	for _, at := range r.order {
		if r.startProbe(at, interval) && r.members[at].health != rankSilent {
			r.members[at].isAwaited, r.decideAt = true, time.Now().Add(memberProbeTimeout)
		}
	}
}

func (r *ranking) review(used rank) {
	for at := range r.members {
		if r.distance(at) < used {
			r.startProbe(at, reviewInterval)
		}
	}
}

func (r *ranking) startProbe(at int, interval time.Duration) bool {
	member := &r.members[at]
	if len(r.members) < 2 || member.isProbed || time.Since(member.probedAt) < interval {
		return false
	}
	member.isProbed, member.probedAt = true, time.Now()
	go r.probe(at)
	return true
}
