package meridian

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"git.example.com/meridian.git/client/go/internal/rules"
)

const (
	eventDelay           = time.Second
	waitingEventBytesMax = 64 << 20
	// Members accept requests of 1 MiB.
	eventBatchBytesMax = 256 << 10

	eventsLost = "meridian: events for experiments are lost"
)

// Track tells experiments what a user has done, such as "purchase" with its amount. Without a meaningful value, pass 1.
func (f *Flags) Track(name string, attributes map[string]any, value float64) {
	f.tracking.add(map[string]any{"name": name, "details": map[string]float64{"value": value}}, attributes)
}

// tracking keeps the events of experiments until a member has answered.
type tracking struct {
	config Config
	// sending is full while batches are sent, so that they keep their order.
	sending  chan struct{}
	isWarned atomic.Bool

	mu       sync.Mutex
	waiting  []json.RawMessage
	bytes    int
	dropped  int
	isClosed bool
}

func newTracking(config Config) *tracking {
	return &tracking{config: config, sending: make(chan struct{}, 1)}
}

func (t *tracking) add(event, attributes map[string]any) {
	// With its id, a repeated event counts once.
	event["id"], event["timestamp"] = fmt.Sprintf("%016x%08x", rand.Uint64(), rand.Uint32()), time.Now().UnixMilli()
	converted, isValid := rules.Context(attributes)
	event["context"] = converted
	text, err := json.Marshal(event)

	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !isValid || err != nil:
		t.warn("the value or an attribute cannot be written as JSON")
	case t.config.target.Environment == "":
		t.warn("they need an environment in the target")
	case t.isClosed:
		t.warn("the flags are closed")
	case t.bytes+len(text) > waitingEventBytesMax:
		t.dropped++
	default:
		t.waiting, t.bytes = append(t.waiting, text), t.bytes+len(text)
	}
}

// send sends the events that are waiting now. After an error, they keep waiting.
func (t *tracking) send(ctx context.Context) error {
	return t.sendWithProgress(ctx, func() {})
}

func (t *tracking) sendWithProgress(ctx context.Context, afterBatch func()) error {
	t.mu.Lock()
	dropped := t.dropped
	t.dropped = 0
	t.mu.Unlock()
	t.logLoss(dropped, "too many were waiting for a member; call Flush regularly")

	select {
	case t.sending <- struct{}{}:
		defer func() { <-t.sending }()
	case <-ctx.Done():
		return asError(ctx.Err())
	}
	t.mu.Lock()
	events := slices.Clone(t.waiting)
	t.mu.Unlock()

	for len(events) > 0 {
		count, bytes := 1, len(events[0])
		for ; count < len(events) && bytes+len(events[count]) <= eventBatchBytesMax; count++ {
			bytes += len(events[count])
		}
		call := jsonRequest(http.MethodPost, t.config.ofrepPath("track"), map[string]any{"events": events[:count]})
		call.expects = "counted"
		if answer, err := t.config.client.members.do(ctx, call); err == nil {
			t.isWarned.Store(false)
			t.logInvalid(answer.body)
		} else if asError(err).isLasting() {
			t.warn(err.Error())
		} else {
			return err
		}

		afterBatch()
		events = events[count:]
		t.mu.Lock()
		t.waiting, t.bytes = slices.Delete(t.waiting, 0, count), t.bytes-bytes
		t.mu.Unlock()
	}
	return nil
}

func (t *tracking) close(ctx context.Context, afterBatch func()) {
	t.mu.Lock()
	t.isClosed = true
	t.mu.Unlock()
	if err := t.sendWithProgress(ctx, afterBatch); err != nil {
		t.mu.Lock()
		lost := len(t.waiting)
		t.mu.Unlock()
		t.logLoss(lost, "no member has answered before Close ended; call Flush earlier")
	}
}

func (t *tracking) logInvalid(body []byte) {
	var outcomes struct {
		Invalid      int    `json:"invalid"`
		ErrorDetails string `json:"errorDetails"`
	}
	if json.Unmarshal(body, &outcomes) == nil {
		t.logLoss(outcomes.Invalid, outcomes.ErrorDetails)
	}
}

func (t *tracking) logLoss(count int, reason string) {
	if count > 0 {
		t.config.client.log().Warn(eventsLost, "application", t.config.application, "count", count, "reason", reason)
	}
}

func (t *tracking) warn(reason string) {
	if !t.isWarned.Swap(true) {
		t.config.client.log().Warn(eventsLost, "application", t.config.application, "reason", reason)
	}
}
