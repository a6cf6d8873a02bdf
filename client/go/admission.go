package meridian

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The calls in flight: over HTTP/2, and over HTTP/1.1, where each one needs a connection.
	multiplexedCallsMax, pooledCallsMax = 256, 48
	waitingCallsMax                     = 65_536
)

// admission limits the calls in flight. Further calls wait in the order of their arrival. A call
// keeps its slot during retries, so an outage cannot raise the number of concurrent attempts.
type admission struct {
	mu            sync.Mutex
	limit, active int
	// waiting contains a channel for each call, which is closed when the call has a slot.
	waiting list.List
	// trouble is why the last attempt of a call has failed; nil if a member has answered it.
	trouble atomic.Pointer[Error]
}

// slotKey marks a context whose calls already have a slot. Its value is the time in the queue.
type slotKey struct{}

// together lets consecutive calls share one slot and one time limit, so only the first one waits.
func (a *admission) together(ctx context.Context, calls func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	queued, err := a.enter(ctx)
	if err != nil {
		return err
	}
	defer a.leave()
	return calls(context.WithValue(ctx, slotKey{}, queued))
}

// enter takes a slot, and returns the time spent in the queue. The context must have a deadline.
func (a *admission) enter(ctx context.Context) (time.Duration, error) {
	a.mu.Lock()
	limit := a.limit
	if a.active < limit {
		a.active++
		a.mu.Unlock()
		return 0, nil
	}
	if a.waiting.Len() >= waitingCallsMax {
		a.mu.Unlock()
		return 0, a.overloaded(nil, "%d calls already wait for the client's limit of %d calls in flight", waitingCallsMax, limit)
	}
	admitted := make(chan struct{})
	place := a.waiting.PushBack(admitted)
	a.mu.Unlock()

	// The last tenth of the time is kept for the member. Otherwise a lasting overload would only
	// send calls that are about to expire, and none would succeed.
	began := time.Now()
	deadline, _ := ctx.Deadline()
	patience := time.NewTimer(deadline.Sub(began) / 10 * 9)
	defer patience.Stop()
	select {
	case <-admitted:
		return time.Since(began), nil
	case <-patience.C:
	case <-ctx.Done():
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if isDone(admitted) {
		a.active--
		a.admit()
	} else {
		a.waiting.Remove(place)
	}
	cause, ending := context.DeadlineExceeded, "its time ended"
	if errors.Is(ctx.Err(), context.Canceled) {
		cause, ending = context.Cause(ctx), "it was cancelled"
	}
	return 0, a.overloaded(cause, "%s while it waited for the client's limit of %d calls in flight", ending, a.limit)
}

// leave returns a slot.
func (a *admission) leave() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active--
	a.admit()
}

// adapt sets the limit for the protocol of the member in use.
func (a *admission) adapt(isMultiplexed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.limit = pooledCallsMax; isMultiplexed {
		a.limit = multiplexedCallsMax
	}
	a.admit()
}

// admit gives the free slots to the oldest calls. It needs the lock.
func (a *admission) admit() {
	for ; a.active < a.limit && a.waiting.Len() > 0; a.active++ {
		close(a.waiting.Remove(a.waiting.Front()).(chan struct{}))
	}
}

// overloaded also names the failure of the calls in flight, because an outage fills all slots.
func (a *admission) overloaded(cause error, format string, arguments ...any) *Error {
	problem := &Error{
		Code:    CodeClientOverloaded,
		Message: "the call was not sent: " + fmt.Sprintf(format, arguments...),
		Hint:    "start fewer calls at once, or read frequent keys from a live map",
		cause:   cause,
	}
	if trouble := a.trouble.Load(); trouble != nil {
		problem.Message += "; those calls are failing: " + trouble.Message
		problem.Hint = trouble.Hint
	}
	return problem
}
