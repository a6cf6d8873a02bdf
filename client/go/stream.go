package meridian

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	heartbeatHeader = "Meridian-Heartbeat-Ms"
	// heartbeat is the interval that streams ask for, and slowHeartbeat that of members which do not confirm it.
	heartbeat, slowHeartbeat = time.Second, 15 * time.Second
	// missedHeartbeats end a stream.
	missedHeartbeats = 3
	// lateData is the last part of that time. After a pause of the program, timers end before the data that has waited is read.
	lateData = 250 * time.Millisecond
	// backlogTime is for reading what has arrived during such a pause. Those heartbeats are old, and changes may wait behind them.
	backlogTime = 500 * time.Millisecond
	// headersWait is the time until the answer of a member must begin. It grows with each round of all members.
	headersWait, headersWaitMax = 2 * time.Second, 10 * time.Second
	// lastingStream is how long a stream must work until the next pause is short again.
	lastingStream = 5 * time.Second
)

// stream is a response that lasts. Reading it fails if the member is silent for too long.
type stream struct {
	*opened
	members *members
	ctx     context.Context
	cancel  context.CancelCauseFunc
	silence time.Duration
	timer   *time.Timer
	// mu protects deadline and isLate. The deadline is zero between two reads.
	mu       sync.Mutex
	deadline time.Time
	isLate   bool
	// hasHeartbeats says that the member sends them as often as requested.
	hasHeartbeats bool
	// pulse gets a beat for all data from backlogEnd on. It is nil until the values have caught up with the stream.
	pulse                *pulse
	lastData, backlogEnd time.Time
}

// openStream asks the preferred member once, after so many attempts have failed. The caller closes the stream.
func (m *members) openStream(ctx context.Context, r request, failures int) (*stream, error) {
	m.ranking.settle(ctx, memberProbeTimeout)
	ctx, cancel := context.WithCancelCause(ctx)
	r.headers.Set(heartbeatHeader, strconv.FormatInt(heartbeat.Milliseconds(), 10))
	// A member that has lost the others cannot know whether something has changed.
	r.headers.Set("Grpc-Metadata-Hasleader", "true")
	r.class = streamTraffic
	rounds := time.Duration(1 + failures/len(m.options.Endpoints))
	waiting := time.AfterFunc(min(headersWait*rounds, headersWaitMax), func() { cancel(errSilent) })
	response, err := m.open(ctx, r)
	waiting.Stop()
	if err != nil {
		cancel(nil)
		return nil, err
	}
	s := &stream{opened: response, members: m, ctx: ctx, cancel: cancel, silence: missedHeartbeats * slowHeartbeat}
	s.timer = time.AfterFunc(slowHeartbeat, s.expire)
	s.timer.Stop()
	if !response.isMarked && !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		s.close()
		response.leave()
		return nil, m.foreign(response)
	}
	if ms, _ := strconv.Atoi(response.Header.Get(heartbeatHeader)); ms > 0 {
		s.silence, s.hasHeartbeats = missedHeartbeats*max(time.Duration(ms)*time.Millisecond, heartbeat), true
		return s, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.quiet[s] = true
	return s, nil
}

func (s *stream) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	// After a pause of the program, this can run when the read that it belongs to has already succeeded.
	if s.deadline.IsZero() || time.Now().Before(s.deadline) {
		return
	}
	if s.isLate {
		s.cancel(errSilent)
		return
	}
	s.deadline, s.isLate = time.Now().Add(lateData), true
	s.timer.Reset(lateData)
}

// setDeadline starts the timer for a read, or stops it with the zero time.
func (s *stream) setDeadline(deadline time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline, s.isLate = deadline, false
	if deadline.IsZero() {
		s.timer.Stop()
	} else {
		s.timer.Reset(time.Until(deadline))
	}
}

func (s *stream) Read(buffer []byte) (int, error) {
	if !s.lastData.IsZero() && s.members.ranking.isOutranked(s.at) {
		return 0, errRestart
	}
	s.setDeadline(time.Now().Add(s.silence - lateData))
	count, err := s.Body.Read(buffer)
	s.setDeadline(time.Time{})
	if count > 0 {
		s.members.answered()
		now := time.Now()
		if !s.lastData.IsZero() && now.Sub(s.lastData) > s.silence {
			s.backlogEnd = now.Add(backlogTime)
		}
		s.lastData = now
		s.feed(s.pulse)
	}
	if err != nil && !isCancelled(s.ctx) {
		s.leave()
	}
	return count, withCause(s.ctx, err)
}

// feed lets the data of the stream keep a pulse alive, beginning with the last one.
func (s *stream) feed(p *pulse) {
	if s.pulse = p; p != nil && !s.lastData.Before(s.backlogEnd) {
		p.beat(s.silence)
	}
}

func (s *stream) close() {
	s.cancel(nil)
	s.Body.Close()
	s.members.mu.Lock()
	defer s.members.mu.Unlock()
	delete(s.members.quiet, s)
}

// reconnection decides what happens after each end of a stream.
type reconnection struct {
	members *members
	// Streams that have failed since a member has sent something, and that have ended since one has lasted.
	failures, ended int
	hasNewToken     bool
	// workingSince is when the current stream has sent its first event; zero if it has sent none.
	workingSince time.Time
}

// works records that the current stream has sent something.
func (r *reconnection) works() {
	if r.workingSince.IsZero() {
		r.failures, r.hasNewToken, r.workingSince = 0, false, time.Now()
	}
}

// after returns the pause before the next stream, and the trouble that the program should know of.
func (r *reconnection) after(err error) (pause time.Duration, trouble error) {
	if !r.workingSince.IsZero() && time.Since(r.workingSince) >= lastingStream {
		r.ended = 0
	}
	r.workingSince = time.Time{}
	problem := asError(err)
	switch {
	case errors.Is(err, errRestart):
		return 0, nil
	case problem.Status == http.StatusUnauthorized && !r.hasNewToken:
		r.hasNewToken = true
		r.members.credentials.expire()
		return 0, nil
	case problem.isLasting():
		return 2500*time.Millisecond + rand.N(5*time.Second), problem
	}
	pause = pauseAfter(r.ended) + problem.requestedPause()
	r.ended++
	// The end of one stream is no news: another member may continue it.
	if r.failures++; r.failures > 1 {
		trouble = r.members.unavailable(problem)
	}
	return pause, trouble
}
