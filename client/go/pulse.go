package meridian

import (
	"sync/atomic"
	"time"
)

// clockStart lets times of the monotonic clock be stored as numbers.
var clockStart = time.Now()

var errNoHeartbeat = &Error{Code: CodeUnavailable, Message: "the program has not received a heartbeat of a member in time"}

// pulse is the time until which the last sign of a member counts. States are calculated from it on reading, because the goroutine that
// would change them may not have run yet, for example after a pause of the program. A nil pulse has ended.
type pulse struct{ end atomic.Int64 }

// beat lets the pulse last for a time from now on.
func (p *pulse) beat(lasting time.Duration) { p.end.Store(int64(time.Since(clockStart) + lasting)) }

func (p *pulse) stop() { p.end.Store(0) }

func (p *pulse) isAlive() bool { return p != nil && int64(time.Since(clockStart)) < p.end.Load() }

// withoutHeartbeat returns the status of a value whose pulse has ended.
func (s Status) withoutHeartbeat(p *pulse) Status {
	if s.State == Connected {
		s.State, s.Trouble = Stale, errNoHeartbeat
		if p != nil {
			if ended := clockStart.Add(time.Duration(p.end.Load())); ended.After(s.Since) {
				s.Since = ended
			}
		}
	}
	return s
}
