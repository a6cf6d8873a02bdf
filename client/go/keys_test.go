package meridian_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	meridian "git.example.com/meridian.git/client/go"
	"git.example.com/meridian.git/client/go/meridiantest"
)

// serveOneKey starts a member that has the key a/1, and whose watches have no events.
func serveOneKey(t *testing.T) *meridian.Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Meridian-Cluster", "0")
		if r.URL.Path != "/v3/watch" {
			fmt.Fprint(w, `{"header": {"revision": "7"}, "kvs": [{"key": "YS8x", "value": "/w==", "mod_revision": "5"}]}`)
			return
		}
		_ = json.NewDecoder(r.Body).Decode(&struct{}{})
		fmt.Fprintln(w, `{"result": {"header": {"revision": "7"}, "created": true}}`)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(server.Close)
	client, err := meridian.NewClient(meridian.Options{Endpoints: []string{server.URL}, Instance: "-"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func TestProgramWithKeysStartsInAnOutage(t *testing.T) {
	cache := meridian.KeysCache(filepath.Join(t.TempDir(), "cache"))
	first := serveOneKey(t)
	if _, err := first.KV().WatchPrefix(t.Context(), "a/", cache); err != nil {
		t.Fatal(err)
	}
	first.Close()

	server := meridiantest.NewServer(t)
	server.Fail(http.StatusServiceUnavailable, "NO_LEADER")
	kv := server.Client(t).KV()
	for prefix, count := range map[string]int{"a/": 1, "b/": 0} {
		keys, err := kv.WatchPrefix(t.Context(), prefix, cache)
		if err != nil {
			t.Fatal(err)
		}
		entries, _ := keys.Snapshot()
		if status := keys.Status(); len(entries) != count || status.State != meridian.Stale || status.Trouble == nil {
			t.Errorf("%s: %v, %+v", prefix, entries, status)
		}
		if count > 0 && string(entries["a/1"].Value) != "\xff" {
			t.Errorf("the stored entry is %v", entries)
		}
	}
	registration, err := kv.Register(t.Context(), "a/2", nil, time.Second)
	if err != nil || registration.State() != meridian.Waiting {
		t.Fatalf("the registration does not wait: %v", err)
	}
}

func TestRegistrationFailsForAPermanentError(t *testing.T) {
	server := meridiantest.NewServer(t)
	server.Fail(http.StatusForbidden, "PERMISSION_DENIED")
	if _, err := server.Client(t).KV().Register(t.Context(), "a", nil, time.Second); codeOf(err) != "PERMISSION_DENIED" {
		t.Error(err)
	}
}

func TestOldCopyOfAnAgentIsNoRestore(t *testing.T) {
	var reads atomic.Int32
	kv := connectTo(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Meridian-Agent", "true")
		if r.URL.Path == "/v3/watch" {
			fmt.Fprintln(w, `{"result": {"header": {"revision": "5"}, "created": true}}`)
			fmt.Fprintln(w, `{"result": {"events": [{"kv": {"key": "YQ==", "mod_revision": "8"}}]}}`)
		} else if reads.Add(1) == 1 {
			w.Header().Set("Meridian-Source", "memory")
			fmt.Fprint(w, `{"header": {"revision": "5"}}`)
		} else {
			fmt.Fprint(w, `{"header": {"revision": "8"}}`)
		}
	}))
	for batch, err := range kv.WatchAfter(t.Context(), "a", 7) {
		if err != nil || batch.Revision != 8 {
			t.Errorf("%+v, %v", batch, err)
		}
		break
	}
}
