package meridian

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const someFlags = `{"flagd": {"flags": {
	"killed": {"state": "ENABLED", "variants": {"off": false}, "defaultVariant": "off"},
	"plan": {"state": "ENABLED", "variants": {"on": true}, "targeting": {"if": [{"===": [{"var": "plan"}, "pro"]}, "on", null]}},
	"later": {"state": "ENABLED", "variants": {"on": true}, "targeting": {"matches": [1]}}}},
	"disabled": ["killed"], "remote": ["vip"]}`

// openFlags returns flags without a stream, and a function that gives them the same definitions at a revision.
func openFlags(t *testing.T, isAway *atomic.Bool) (*Flags, func(revision int64)) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(clusterHeader, "0")
		if isAway.Load() || !strings.Contains(r.URL.Path, "/ofrep/") {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, `{"value": true, "variant": "on", "reason": "SPLIT"}`)
	}))
	t.Cleanup(server.Close)
	client, err := NewClient(Options{Endpoints: []string{server.URL}, Instance: "-"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	config := client.Config("shop", Target{})
	flags := &Flags{remote: newRemoteFlags(config), mistakes: newMistakes(config), usage: newUsage(config)}
	parse := func(body []byte) (*definitions, error) {
		return readDefinitions(body, nil, flags.usage, flags.mistakes)
	}
	flags.live = newLive(Document{config: config, name: flagsDocument, kind: flagsKind}, parse, liveOptions[definitions]{})
	return flags, func(revision int64) {
		flags.live.follower.accept(&content{body: []byte(someFlags), revision: revision}, 0)
		flags.live.follower.show()
		flags.live.follower.connected()
		flags.live.follower.read.beat(time.Hour)
	}
}

func TestOnlyUnknownRulesAreLeftToMembers(t *testing.T) {
	flags, define := openFlags(t, &atomic.Bool{})
	define(1)
	for name, reason := range map[string]string{"killed": "DISABLED", "plan": "TARGETING_MATCH", "later": "SPLIT", "vip": "SPLIT"} {
		if found := flags.Evaluate(t.Context(), name, map[string]any{"plan": "pro"}); found.Reason != reason || found.Stale {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestFlagsURLKeepsTheWholeTarget(t *testing.T) {
	config := Config{application: "shop", target: Target{Environment: "prod", Region: "eu", Labels: map[string]string{"tier": "a"}}}
	address, err := url.Parse(config.FlagsURL())
	if err != nil {
		t.Fatal(err)
	}
	if path := requestPath(*address.JoinPath("ofrep")); path != "/flags/shop/prod/ofrep?labels=tier%3Da&region=eu" {
		t.Error(path)
	}
}

func TestLastResultEndsWithItsDefinitions(t *testing.T) {
	var isAway atomic.Bool
	flags, define := openFlags(t, &isAway)
	define(1)
	flags.Evaluate(t.Context(), "vip", nil)
	isAway.Store(true)
	if found := flags.Evaluate(t.Context(), "vip", nil); found.Value != true || found.Reason != "STALE" || !found.Stale {
		t.Errorf("with the same definitions: %+v", found)
	}
	define(2)
	if found := flags.Evaluate(t.Context(), "vip", nil); found.Value != nil || found.ErrorCode == "" {
		t.Errorf("with later definitions: %+v", found)
	}
}

func TestStateIsCalculatedFromTheLastHeartbeat(t *testing.T) {
	flags, define := openFlags(t, &atomic.Bool{})
	define(1)
	if status := flags.Status(); status.State != Connected {
		t.Errorf("with a heartbeat: %+v", status)
	}
	flags.live.follower.read.beat(0)
	if status := flags.Status(); status.State != Stale || status.Trouble == nil || !flags.Evaluate(t.Context(), "killed", nil).Stale {
		t.Errorf("without a heartbeat: %+v", status)
	}
}

func TestHeartbeatsThatWaitedDuringAPauseDoNotCount(t *testing.T) {
	var p pulse
	s := &stream{opened: &opened{Response: &http.Response{Body: io.NopCloser(strings.NewReader("\n\n"))}}, members: &members{ranking: newRanking(1, nil)}}
	s.pulse, s.silence, s.timer, s.lastData = &p, time.Minute, time.NewTimer(time.Hour), time.Now().Add(-time.Hour)
	if _, err := s.Read(make([]byte, 1)); err != nil || p.isAlive() {
		t.Errorf("an old heartbeat counts: %v", err)
	}
	s.backlogEnd = time.Now()
	if _, err := s.Read(make([]byte, 1)); err != nil || !p.isAlive() {
		t.Errorf("a new heartbeat does not count: %v", err)
	}
}
