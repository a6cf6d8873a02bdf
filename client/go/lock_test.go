package meridian_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	meridian "git.example.com/meridian.git/client/go"
)

// lockMember has one contender, whose key has the revision 7. It confirms no renewal.
type lockMember struct {
	// isTaken puts a holder before the contender, and refuses the watch after its start.
	isTaken     bool
	key         atomic.Value
	revocations atomic.Int32
}

func (m *lockMember) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct{ Key []byte }
	_ = json.NewDecoder(r.Body).Decode(&request)
	w.Header().Set("Meridian-Cluster", "0")
	switch r.URL.Path {
	case "/v3/kv/put":
		m.key.Store(base64.StdEncoding.EncodeToString(request.Key))
	case "/v3/lease/revoke":
		m.revocations.Add(1)
	case "/v3/kv/range":
		entries := fmt.Sprintf(`{"key": %q, "create_revision": "7"}`, m.key.Load())
		if m.isTaken {
			entries += `, {"key": "YS8x", "create_revision": "5"}`
		}
		fmt.Fprintf(w, `{"header": {"revision": "7"}, "kvs": [%s]}`, entries)
		return
	case "/v3/watch":
		fmt.Fprintln(w, `{"result": {"header": {"revision": "7"}, "created": true}}`)
		if m.isTaken {
			fmt.Fprintln(w, `{"result": {"canceled": true, "cancel_reason": "permission denied"}}`)
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		return
	}
	fmt.Fprint(w, `{"header": {"revision": "7"}}`)
}

func connectTo(t *testing.T, member http.Handler) meridian.KV {
	server := httptest.NewServer(member)
	t.Cleanup(server.Close)
	client, err := meridian.NewClient(meridian.Options{Endpoints: []string{server.URL}, Instance: "-"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client.KV()
}

func TestWaiterWhoseWatchIsRefusedLeavesTheQueue(t *testing.T) {
	member := &lockMember{isTaken: true}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := connectTo(t, member).Lock(ctx, "a", time.Minute)
	if codeOf(err) != "PERMISSION_DENIED" || member.revocations.Load() == 0 {
		t.Errorf("%v, with %d revocations", err, member.revocations.Load())
	}
}

func TestLockThatIsLostForLackOfRenewalsIsRevoked(t *testing.T) {
	member := &lockMember{}
	lock, err := connectTo(t, member).Lock(t.Context(), "a", 2*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	<-lock.Lost()
	eventually(t, "the lease is revoked", func() bool { return member.revocations.Load() > 0 })
}
