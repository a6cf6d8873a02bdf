package meridian

import (
	"container/list"
	"context"
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"net/url"
	"sync"
	"time"

	"git.example.com/meridian.git/client/go/internal/rules"
)

const (
	// flagTimeout limits an evaluation by a member, and knownFlagTimeout the wait for it if there is a last result.
	flagTimeout, knownFlagTimeout = 2 * time.Second, 300 * time.Millisecond
	// probeInterval is the time between requests while members are away. Evaluations do not wait for those.
	probeInterval = time.Second
	resultsMax    = 10_000
	// allFlags in place of a name asks for the values of all flags. They are too large to be remembered.
	allFlags = ""
)

// remoteFlags asks members for the flags that the program cannot evaluate, and remembers the results for an outage. A result is used
// only with the definitions that it came from.
type remoteFlags struct {
	config Config

	mu sync.Mutex
	// recent has the results, the last used one first.
	recent  list.List
	results map[resultKey]*list.Element
	// trouble is set while members are away or refuse requests.
	trouble error
	probed  time.Time
}

// resultKey has no context for a result that is the same for all.
type resultKey struct {
	source  resultSource
	flag    string
	context [sha256.Size]byte
}

// resultSource identifies definitions. It does not keep them in memory, and revisions of different clusters cannot be compared.
type resultSource struct {
	content    [sha256.Size]byte
	revision   int64
	generation uint64
}

// forAll returns the key of a result that all contexts have.
func (k resultKey) forAll() resultKey { return resultKey{source: k.source, flag: k.flag} }

type rememberedResult struct {
	key  resultKey
	flag Flag
}

func newRemoteFlags(config Config) *remoteFlags {
	return &remoteFlags{config: config, results: map[resultKey]*list.Element{}}
}

func (r *remoteFlags) evaluate(ctx context.Context, version revised[definitions], name string, attributes map[string]any) Flag {
	converted, isValid := rules.Context(attributes)
	body, err := json.Marshal(map[string]any{"context": converted})
	if !isValid || err != nil {
		return failedFlag("INVALID_CONTEXT", "an attribute of the context cannot be written as JSON")
	}
	generation, _ := r.config.client.members.epoch.current()
	key := resultKey{resultSource{version.value.sum, version.revision, generation}, name, sha256.Sum256(body)}
	last, hasLast := r.last(key)
	answered := make(chan Flag, 1)
	ask := func() { r.ask(key, body, answered) }
	isDue, trouble := r.outage()
	if isDue && !r.config.client.start(ask) {
		trouble = errClosed
	}
	if trouble == nil {
		limit := flagTimeout
		if hasLast {
			limit = knownFlagTimeout
		}
		select {
		case flag, isAnswer := <-answered:
			if isAnswer {
				return flag
			}
			trouble = r.fail(errSilent)
		case <-time.After(limit):
			trouble = r.fail(errSilent)
		case <-ctx.Done():
			trouble = ctx.Err()
		}
	}
	if !hasLast {
		return failedFlag("GENERAL", "no member has evaluated the flag: "+trouble.Error())
	}
	last.Reason = "STALE"
	return last
}

// outage returns whether to send a request, and why an evaluation should not wait for it.
func (r *remoteFlags) outage() (isDue bool, trouble error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if trouble = r.trouble; trouble == nil && r.config.client.members.silence() > flagTimeout {
		trouble = errSilent
	}
	if isDue = trouble == nil || time.Since(r.probed) >= probeInterval; isDue {
		r.probed = time.Now()
	}
	return isDue, trouble
}

// fail records an outage, and returns its first known reason.
func (r *remoteFlags) fail(why error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.trouble == nil {
		r.config.client.log().Warn("meridian: members do not evaluate flags; the last results stay", "application", r.config.application, "error", why)
	}
	if r.trouble == nil || why != errSilent {
		r.trouble = why
	}
	return r.trouble
}

// ask sends the result, if a member has one, and closes the channel.
func (r *remoteFlags) ask(key resultKey, body []byte, answered chan<- Flag) {
	defer close(answered)
	ctx, cancel := context.WithTimeout(r.config.client.ctx, flagTimeout)
	defer cancel()
	call := jsonRequest(http.MethodPost, r.config.ofrepPath("evaluate/flags/"+url.PathEscape(key.flag)), json.RawMessage(body))
	call.expects, call.isImpatient = `"reason"`, true
	if key.flag == allFlags {
		call.expects = `"flags"`
	}

	found, err := r.config.client.members.do(ctx, call)
	var result struct {
		Value           json.RawMessage
		Variant, Reason string
		Metadata        map[string]any
		Flags           []struct {
			Key   string
			Value json.RawMessage
		}
	}
	if err == nil {
		err = json.Unmarshal(found.body, &result)
	}
	flag := Flag{Value: flagValue(result.Value), Variant: result.Variant, Reason: result.Reason, Metadata: result.Metadata}
	if key.flag == allFlags {
		values := map[string]any{}
		for _, each := range result.Flags {
			values[each.Key] = flagValue(each.Value)
		}
		flag.Value = values
	}

	if err != nil {
		problem := asError(err)
		// A rejected credential says nothing about this flag.
		if problem.flagCode == "" || !problem.isLasting() || problem.Status == http.StatusUnauthorized || problem.Status == http.StatusForbidden {
			_ = r.fail(err)
			return
		}
		flag = failedFlag(problem.flagCode, problem.Message)
	}
	r.remember(key, flag)
	answered <- flag
}

func (r *remoteFlags) last(key resultKey) (Flag, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range []resultKey{key.forAll(), key} {
		if found := r.results[key]; found != nil {
			r.recent.MoveToFront(found)
			return found.Value.(rememberedResult).flag, true
		}
	}
	return Flag{}, false
}

// remember also ends an outage.
func (r *remoteFlags) remember(key resultKey, flag Flag) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trouble = nil
	r.forget(key)
	r.forget(key.forAll())
	if flag.ErrorCode != "" || key.flag == allFlags {
		return
	}
	if flag.Reason == "STATIC" || flag.Reason == "DISABLED" {
		key = key.forAll()
	}
	r.results[key] = r.recent.PushFront(rememberedResult{key, flag})
	if r.recent.Len() > resultsMax {
		r.forget(r.recent.Back().Value.(rememberedResult).key)
	}
}

func (r *remoteFlags) forget(key resultKey) {
	if found := r.results[key]; found != nil {
		r.recent.Remove(found)
		delete(r.results, key)
	}
}
