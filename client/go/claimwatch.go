package meridian

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// watchRefusalPause is the time until a refused watch is tried again. Its key is compared regularly meanwhile.
const watchRefusalPause = 5 * time.Minute

// watch follows all registered keys on one stream. It needs no revisions, because each key is compared after its watch has begun.
func (r *registrar) watch(ctx context.Context) {
	retry := reconnection{members: r.client.members}
	for sleep(ctx, registrarTick/5) {
		claims := r.beginStream()
		if len(claims) == 0 {
			sleep(ctx, registrarTick)
			continue
		}
		streaming, cancel := context.WithCancel(ctx)
		// Restarts are collected, because programs register one key after another.
		r.client.start(func() {
			for sleep(streaming, registrarTick) && !r.isStreamOutdated() {
			}
			cancel()
		})
		err := r.stream(streaming, claims, &retry)
		if streaming.Err() != nil {
			err = errRestart
		}
		cancel()
		r.endStream(claims)
		pause, _ := retry.after(err)
		sleep(ctx, pause)
	}
}

func (r *registrar) beginStream() (claims []*claim) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, c := range r.claims {
		if c.isInStream = c.wantsWatch(now); c.isInStream {
			claims = append(claims, c)
		}
	}
	return claims
}

// isStreamOutdated reports whether the stream lacks a key, or has none that is needed.
func (r *registrar) isStreamOutdated() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, isNeeded := time.Now(), false
	for _, c := range r.claims {
		if c.wantsWatch(now) {
			if isNeeded = true; !c.isInStream {
				return true
			}
		}
	}
	return !isNeeded
}

func (r *registrar) endStream(claims []*claim) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range claims {
		c.unwatch()
	}
}

// stream returns why it has ended. The ID of each watch is the position of its key, counted from one.
func (r *registrar) stream(ctx context.Context, claims []*claim, retry *reconnection) error {
	call := request{method: http.MethodPost, path: "/v3/watch", headers: http.Header{"Content-Type": {"application/json"}}}
	// Members without heartbeats show with the progress of the first watch that they are alive.
	call.headers.Set("Meridian-Progress-Interval-Ms", strconv.FormatInt(slowHeartbeat.Milliseconds(), 10))
	for at, c := range claims {
		create := map[string]any{"key": []byte(c.key), "watch_id": strconv.Itoa(at + 1), "progress_notify": at == 0}
		text, _ := json.Marshal(map[string]any{"create_request": create})
		call.body = append(append(call.body, text...), '\n')
	}
	members := r.client.members
	response, err := members.openStream(ctx, call, retry.failures)
	if err != nil {
		return err
	}
	defer response.close()
	lines := eventReader{input: bufio.NewReaderSize(response, 16<<10)}
	for answered := 0; ; retry.works() {
		text, err := lines.line(eventBytesMax)
		if err != nil {
			return err
		}
		if len(text) == 0 {
			if members.isReplaced(response.opened) {
				return errRestart
			}
			continue
		}
		var line watchLine
		if err := json.Unmarshal(text, &line); err != nil {
			return unreadable(err)
		}
		if line.Error != nil {
			response.leave()
			return &Error{Code: CodeUnavailable, Message: line.Error.Message, Status: line.Error.Status}
		}
		if problem := cancellation(line.Result.Reason); line.Result.Canceled && problem.Status == http.StatusUnauthorized {
			return problem
		}
		if line.Result.Created {
			// A refusal has no ID, but members answer in the order of the requests.
			answered++
			line.Result.ID = int64(answered)
		}
		if id := line.Result.ID; id >= 1 && id <= int64(len(claims)) {
			r.notice(claims[id-1], &line)
		}
	}
}

// notice makes a key due if a line says that it may have changed.
func (r *registrar) notice(c *claim, line *watchLine) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch result := &line.Result; {
	case c.isBlind:
	case result.Canceled:
		c.unwatch()
		if result.Compacted == 0 {
			c.watchAt = time.Now().Add(watchRefusalPause)
		}
	case result.Created:
		c.isWatched, c.isDue = true, true
	case len(result.Events) > 0 && !c.isOwnEntry(result.Events[len(result.Events)-1].Entry.entry()):
		c.isDue = true
		if result.Events[len(result.Events)-1].Entry.Lease != c.ownLease {
			// If the next step is refused, the key must not count as registered.
			c.ownLease = 0
		}
	}
	if c.isDue {
		signal(r.wake)
	}
}
