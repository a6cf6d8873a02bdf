package meridian

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

const (
	usageInterval = time.Minute
	// countersMax is far above the variants that a program uses. Further ones are not counted.
	countersMax = 100_000
)

// usage reports how often the program has evaluated each variant itself. Members count the evaluations that they answer.
type usage struct {
	config Config

	mu       sync.Mutex
	counters map[[2]string]*atomic.Uint64
}

func newUsage(config Config) *usage {
	return &usage{config: config, counters: map[[2]string]*atomic.Uint64{}}
}

// counter stays the same when the definitions change.
func (u *usage) counter(flag, variant string) *atomic.Uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	found := u.counters[[2]string{flag, variant}]
	if found == nil {
		if found = new(atomic.Uint64); len(u.counters) < countersMax {
			u.counters[[2]string{flag, variant}] = found
		}
	}
	return found
}

// report keeps the counts if it fails, and returns an error if no member has answered.
func (u *usage) report(ctx context.Context) error {
	type fields = map[string]any
	taken, variants := map[*atomic.Uint64]uint64{}, map[string][]fields{}
	u.mu.Lock()
	for name, counter := range u.counters {
		if count := counter.Swap(0); count > 0 {
			taken[counter] = count
			variants[name[0]] = append(variants[name[0]], fields{"variant": name[1], "count": count})
		}
	}
	u.mu.Unlock()
	var flags []fields
	for flag, counts := range variants {
		flags = append(flags, fields{"flag": flag, "variants": counts})
	}
	if len(flags) == 0 {
		return nil
	}
	path := "/v1/applications/" + url.PathEscape(u.config.application) + "/flag-usage"
	call := jsonRequest(http.MethodPost, path, fields{"environment": u.config.target.Environment, "flags": flags})
	if _, err := u.config.client.members.do(ctx, call); err != nil {
		u.config.client.log().Debug("meridian: cannot report the usage of flags", "error", err)
		for counter, count := range taken {
			counter.Add(count)
		}
		if !asError(err).isLasting() {
			return err
		}
	}
	return nil
}
