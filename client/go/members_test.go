package meridian

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

func TestProxyIsOnlyForTLS(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://proxy.test:3128")
	call, err := http.NewRequest(http.MethodGet, "http://member.test:2379", nil)
	if err != nil {
		t.Fatal(err)
	}
	if found, err := proxyOf(call); found != nil || err != nil {
		t.Errorf("%v %v", found, err)
	}
}

// useFirst lets all members count as healthy without probes, and prefers the first one.
func useFirst(r *ranking) {
	for at := range r.members {
		r.members[at] = rankedMember{isProbed: true}
	}
	r.use(0)
}

func TestSilentMemberIsLeft(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, call *http.Request) {
		if response.Header().Set(clusterHeader, "1"); call.Header.Get("Meridian-Probe") == "" {
			<-call.Context().Done()
		}
	}))
	defer silent.Close()
	answering := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, _ *http.Request) {
		response.Header().Set(clusterHeader, "1")
	}))
	defer answering.Close()
	client, err := NewClient(Options{Endpoints: []string{silent.URL, answering.URL}, Instance: "-"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	get := func(ctx context.Context, timeout time.Duration) error {
		call, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://meridian/flags", nil)
		if err != nil {
			t.Fatal(err)
		}
		flags := client.HTTPClient()
		flags.Timeout = timeout
		response, err := flags.Do(call)
		if err == nil {
			response.Body.Close()
		}
		return err
	}
	ranking := client.members.ranking
	useFirst(ranking)
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(20*time.Millisecond, cancel)
	if err := get(ctx, time.Minute); err == nil || ranking.ordered()[0] != 0 {
		t.Errorf("a cancelled request: %v, member %d", err, ranking.ordered()[0])
	}
	// Too short for both members, so only the next evaluation has an answer.
	if err := get(t.Context(), 100*time.Millisecond); err == nil || ranking.ordered()[0] != 1 {
		t.Errorf("a request without an answer: %v, member %d", err, ranking.ordered()[0])
	}
	useFirst(ranking)
	if err := get(t.Context(), 4*time.Second); err != nil {
		t.Errorf("the other member is not asked in time: %v", err)
	}
}

func TestRefusedRequestWaitsOrFailsAtOnce(t *testing.T) {
	var requests atomic.Int32
	busy := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, _ *http.Request) {
		response.Header().Set(clusterHeader, "1")
		if wait := map[int32]string{1: "20", 2: "1"}[requests.Add(1)]; wait != "" {
			response.Header().Set("Retry-After", wait)
			response.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer busy.Close()
	client, err := NewClient(Options{Endpoints: []string{busy.URL}, Instance: "-"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	get := request{method: http.MethodGet, path: "/"}
	if _, err := client.members.do(t.Context(), get); err == nil || asError(err).retryAfter != 20*time.Second || requests.Load() != 1 {
		t.Errorf("a pause beyond the deadline: %v after %d requests", err, requests.Load())
	}
	if _, err := client.members.do(t.Context(), get); err == nil || asError(err).Status != http.StatusTooManyRequests || requests.Load() != 1 {
		t.Errorf("during the pause: %v after %d requests", err, requests.Load())
	}
	clear(client.members.pauses)
	if _, err := client.members.do(t.Context(), get); err != nil || requests.Load() != 3 {
		t.Errorf("a short pause: %v after %d requests", err, requests.Load())
	}
}

func TestUnavailableMemberIsNotAskedDuringItsPause(t *testing.T) {
	members := newMembers(&Options{Endpoints: []string{"http://a.test", "http://b.test"}})
	useFirst(members.ranking)
	refusal := &Error{Code: "NO_LEADER", Status: http.StatusServiceUnavailable}
	members.pause(0, refusal, time.Minute)
	if at, err := members.choose(false); at != 1 || err != nil {
		t.Errorf("member %d: %v", at, err)
	}
	members.pause(1, refusal, time.Hour)
	if _, err := members.choose(false); err == nil || asError(err).Code != "NO_LEADER" || asError(err).retryAfter > time.Minute {
		t.Errorf("while both pause: %v", err)
	}
	if _, err := members.choose(true); err != nil {
		t.Errorf("a renewal: %v", err)
	}
}
