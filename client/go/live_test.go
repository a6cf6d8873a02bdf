package meridian_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	meridian "git.example.com/meridian.git/client/go"
	"git.example.com/meridian.git/client/go/meridiantest"
)

type limits struct {
	MaxItems  int      `json:"max_items"`
	Countries []string `json:"countries"`
}

func open[T any](t *testing.T, client *meridian.Client, name string, options ...meridian.LiveOption[T]) *meridian.Live[T] {
	t.Helper()
	live, err := meridian.OpenLive(t.Context(), client.Config("shop", meridian.Target{}).Document(name), options...)
	if err != nil {
		t.Fatal(err)
	}
	return live
}

// eventually waits for a condition without a fixed pause.
func eventually(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); !isTrue(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not within 10 s: %s", what)
		}
	}
}

func codeOf(err error) string {
	var known *meridian.Error
	if errors.As(err, &known) {
		return known.Code
	}
	return fmt.Sprint(err)
}

func TestValueFollowsItsDocument(t *testing.T) {
	server := meridiantest.NewServer(t)
	server.SetDocument("shop/limits", `{"max_items": 1, "later": true}`)
	live := open[limits](t, server.Client(t), "limits")
	changes := make(chan int, 10)
	stop := live.OnChange(func(now *limits) { changes <- now.MaxItems })
	server.SetDocument("shop/limits", `{"max_items": 2}`)
	if found := <-changes; found != 2 || live.Get().MaxItems != 2 || live.Revision() != 2 {
		t.Fatalf("callback with %d, value %v of revision %d", found, live.Get(), live.Revision())
	}
	server.SetDocument("shop/limits", `{ "max_items":2 }`)
	eventually(t, "the revision is new", func() bool { return live.Revision() == 3 })
	if len(changes) != 0 {
		t.Error("a callback ran although the value is the same")
	}
	stop()
	server.SetDocument("shop/limits", `{"max_items": 4}`)
	eventually(t, "the value is new", func() bool { return live.Get().MaxItems == 4 })
	if len(changes) != 0 {
		t.Error("a callback ran after its end")
	}
}

func TestInvalidDocumentKeepsTheLastGoodValue(t *testing.T) {
	server := meridiantest.NewServer(t)
	server.SetDocument("shop/limits", `{"max_items": 1}`)
	positive := meridian.Check(func(l *limits) error {
		if l.MaxItems < 0 {
			return fmt.Errorf("%d is negative", l.MaxItems)
		}
		return nil
	})
	live := open(t, server.Client(t), "limits", positive)
	for content, path := range map[string]string{
		`{"max_items": "confidential"}`:      "/max_items",
		`{"countries": []}`:                  "/max_items",
		`{"max_items": 1, "countries": [1]}`: "/countries/0",
		`{"max_items": -1}`:                  "",
	} {
		server.SetDocument("shop/limits", content)
		eventually(t, content+" is rejected", func() bool {
			rejected := live.Status().Rejected
			return rejected != nil && rejected.Path == path
		})
		server.SetDocument("shop/limits", `{"max_items": 1}`)
		eventually(t, "nothing is rejected", func() bool { return live.Status().Rejected == nil })
	}
	if live.Get().MaxItems != 1 {
		t.Errorf("value %v", live.Get())
	}
}

func TestOpeningWithoutADocument(t *testing.T) {
	server := meridiantest.NewServer(t)
	client := server.Client(t)
	document := client.Config("shop", meridian.Target{}).Document("limits")
	if _, err := meridian.OpenLive[limits](t.Context(), document); codeOf(err) != "CONFIG_NOT_FOUND" {
		t.Errorf("missing document: %v", err)
	}
	live := open(t, client, "limits", meridian.Default(limits{MaxItems: 9}))
	if live.Get().MaxItems != 9 || live.Revision() != 0 {
		t.Errorf("default %v", live.Get())
	}
	server.SetDocument("shop/limits", `{"max_items": 2}`)
	eventually(t, "the document is used", func() bool { return live.Get().MaxItems == 2 })
	server.SetDocument("shop/limits", `{"max_items": "confidential"}`)
	_, err := meridian.OpenLive[limits](t.Context(), document)
	if codeOf(err) != meridian.CodeInvalidDocument || strings.Contains(err.Error(), "confidential") || !strings.Contains(err.Error(), "/max_items") {
		t.Errorf("invalid document: %v", err)
	}
	server.Fail(http.StatusForbidden, "PERMISSION_DENIED")
	if _, err := meridian.OpenLive(t.Context(), document, meridian.Default(limits{})); codeOf(err) != "PERMISSION_DENIED" {
		t.Errorf("missing permission: %v", err)
	}
}

func TestDocumentsOfOneRevisionChangeTogether(t *testing.T) {
	server := meridiantest.NewServer(t)
	set := func(value int) {
		content := fmt.Sprintf(`{"max_items": %d}`, value)
		server.SetDocuments(map[string]string{"shop/a": content, "shop/b": content})
	}
	set(0)
	client := server.Client(t)
	a, b := open[limits](t, client, "a"), open[limits](t, client, "b")
	last := make(chan struct{})
	a.OnChange(func(now *limits) {
		if other := b.Get().MaxItems; other < now.MaxItems {
			t.Errorf("the value is %d, the other one still %d", now.MaxItems, other)
		}
		if now.MaxItems == 50 {
			close(last)
		}
	})
	for value := range 50 {
		set(value + 1)
	}
	<-last
}

func TestWaitingCallbackSeesNoPartOfTheNextRevision(t *testing.T) {
	server := meridiantest.NewServer(t)
	set := func(value int, names ...string) {
		contents := map[string]string{}
		for _, name := range names {
			contents["shop/"+name] = fmt.Sprintf(`{"max_items": %d}`, value)
		}
		server.SetDocuments(contents)
	}
	set(0, "first", "a", "b")
	client := server.Client(t)
	hasBegun, isChecking, seen := make(chan struct{}), make(chan struct{}), make(chan [2]int, 10)
	slow := meridian.Check(func(found *limits) error {
		if found.MaxItems == 2 {
			close(isChecking)
			time.Sleep(100 * time.Millisecond)
		}
		return nil
	})
	first, a, b := open[limits](t, client, "first"), open[limits](t, client, "a"), open(t, client, "b", slow)
	first.OnChange(func(*limits) {
		close(hasBegun)
		<-isChecking
	})
	a.OnChange(func(now *limits) { seen <- [2]int{now.MaxItems, b.Get().MaxItems} })
	set(1, "first", "a", "b")
	<-hasBegun
	set(2, "a", "b")
	for value := 1; value <= 2; value++ {
		if found := <-seen; found != [2]int{value, value} {
			t.Errorf("the callback for %d sees %v", value, found)
		}
	}
}

func TestStartWithoutMembers(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "cache")
	server := meridiantest.NewServer(t)
	server.SetDocument("shop/limits", `{"max_items": 7}`)
	document := func(client *meridian.Client) meridian.Document {
		return client.Config("shop", meridian.Target{Environment: "prod", Cache: folder}).Document("limits")
	}
	first := server.Client(t)
	if _, err := meridian.OpenLive[limits](t.Context(), document(first)); err != nil {
		t.Fatal(err)
	}
	first.Close()
	files, _ := filepath.Glob(filepath.Join(folder, "*.last"))
	if len(files) != 1 {
		t.Fatalf("cache files: %v", files)
	}
	server.Fail(http.StatusServiceUnavailable, "NO_LEADER")
	second := server.Client(t)
	live, err := meridian.OpenLive[limits](t.Context(), document(second))
	if err != nil || live.Get().MaxItems != 7 || live.Status().State != meridian.FromCache {
		t.Fatalf("cached value: %v %v", live, err)
	}
	// All documents together wait once.
	began := time.Now()
	again, err := meridian.OpenLive[limits](t.Context(), document(second))
	if err != nil || again.Get().MaxItems != 7 || time.Since(began) > time.Second {
		t.Errorf("second value after %v: %v", time.Since(began), err)
	}
	file, _ := os.ReadFile(files[0])
	if strings.Contains(string(file), "max_items") {
		t.Error("the cache is not encrypted")
	}
	file[len(file)-1] ^= 1
	if err := os.WriteFile(files[0], file, 0o600); err != nil {
		t.Fatal(err)
	}
	damaged, err := meridian.OpenLive(t.Context(), document(second), meridian.Default(limits{MaxItems: 9}))
	if err != nil || damaged.Get().MaxItems != 9 || damaged.Status().CacheTrouble == nil {
		t.Errorf("damaged cache: %v", err)
	}
	server.Fail(0, "")
	eventually(t, "the member is used again", func() bool { return damaged.Status().State == meridian.Connected && damaged.Get().MaxItems == 7 })
}

func TestCallbacksOfSeveralChanges(t *testing.T) {
	server := meridiantest.NewServer(t)
	server.SetDocument("shop/limits", `{"max_items": 0}`)
	live := open[limits](t, server.Client(t), "limits")
	entered, proceed, seen := make(chan struct{}), make(chan struct{}), make(chan int, 100)
	live.OnChange(func(*limits) { panic("the secret of the first callback") })
	live.OnChange(func(now *limits) {
		seen <- now.MaxItems
		if now.MaxItems == 1 {
			close(entered)
			<-proceed
		}
	})
	server.SetDocument("shop/limits", `{"max_items": 1}`)
	<-entered
	for value := range 20 {
		server.SetDocument("shop/limits", fmt.Sprintf(`{"max_items": %d}`, value+2))
	}
	eventually(t, "the value is new during the callback", func() bool { return live.Get().MaxItems == 21 })
	close(proceed)
	if first, last := <-seen, <-seen; first != 1 || last != 21 {
		t.Errorf("callbacks with %d and %d", first, last)
	}
}

func TestSecretPrintsOnlyItsName(t *testing.T) {
	server := meridiantest.NewServer(t)
	server.SetSecret("shop/db", "s3cret")
	secret, err := server.Client(t).SecretGet(t.Context(), "shop/db")
	if err != nil || string(secret.Value()) != "s3cret" {
		t.Fatalf("%v %v", secret, err)
	}
	var log strings.Builder
	slog.New(slog.NewJSONHandler(&log, nil)).Info("shown", "secret", secret, "pointer", &secret)
	text, _ := json.Marshal([]any{secret, &secret})
	shown := log.String() + string(text) + fmt.Sprintf("%v %+v %#v %s %q %x %d %v", secret, secret, secret, secret, secret, secret, secret, []any{&secret})
	if strings.Contains(shown, "s3cret") || strings.Contains(shown, "733363726574") || strings.Contains(shown, "115 51") || !strings.Contains(shown, "shop/db") {
		t.Error(shown)
	}
}

func TestReportsOfAnInstance(t *testing.T) {
	t.Setenv("MERIDIAN_INSTANCE", "web 1")
	server := meridiantest.NewServer(t)
	server.SetDocument("shop/limits", `{"max_items": 1}`)
	client := server.Client(t)
	open[limits](t, client, "limits")
	reported := func(text string) func() bool {
		return func() bool { return strings.Contains(string(server.Report("shop", "web-1")), text) }
	}
	eventually(t, "the instance is reported", reported(`"applied"`))
	server.SetDocument("shop/limits", `{"max_items": "confidential"}`)
	eventually(t, "the rejection is reported", reported(`"place":"/max_items"`))
	server.SetDocument("shop/limits", `{"max_items": 2}`)
	eventually(t, "the document is used", reported(`"applied"`))
	small := meridian.Check(func(found *limits) error {
		if found.MaxItems > 2 {
			return errors.New("too many")
		}
		return nil
	})
	open(t, client, "limits", small)
	server.SetDocument("shop/limits", `{"max_items": 3}`)
	eventually(t, "the rejection by one of two values is reported", reported(`"rejected"`))
	client.Close()
	if found := server.Report("shop", "web-1"); found != nil {
		t.Errorf("after the end: %s", found)
	}
}

func TestCloseLeavesNothingBehind(t *testing.T) {
	server := meridiantest.NewServer(t)
	server.SetDocument("shop/limits", `{"max_items": 1}`)
	before := runtime.NumGoroutine()
	for range 30 {
		client := server.Client(t)
		open[limits](t, client, "limits")
		client.Close()
		client.Close()
		if _, err := meridian.OpenLive[limits](context.Background(), client.Config("shop", meridian.Target{}).Document("limits")); err == nil {
			t.Fatal("a closed client opens a value")
		}
	}
	// The goroutines of net/http end after their connection.
	eventually(t, "no goroutine is left", func() bool { return runtime.NumGoroutine() <= before })
}

func TestLocalValue(t *testing.T) {
	live := meridian.LocalLive(limits{MaxItems: 2})
	calls := 0
	live.OnChange(func(now *limits) { calls += now.MaxItems })
	live.SetLocal(limits{MaxItems: 3})
	if live.Get().MaxItems != 3 || calls != 3 || live.Status().State != meridian.FromDefault {
		t.Errorf("value %v, callbacks %d", live.Get(), calls)
	}
	live.Close()
}

func TestUnreachableMembersAreNamed(t *testing.T) {
	server := meridiantest.NewServer(t)
	client, err := meridian.NewClient(meridian.Options{Endpoints: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server.Fail(http.StatusServiceUnavailable, "NO_LEADER")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := client.SecretGet(ctx, "shop/db"); codeOf(err) != "NO_LEADER" && codeOf(err) != meridian.CodeUnavailable {
		t.Errorf("%v", err)
	}
	for _, endpoint := range []string{"ftp://host", "http://host?query", "http://user:password@host", "http://"} {
		if _, err := meridian.NewClient(meridian.Options{Endpoints: []string{endpoint}}); codeOf(err) != meridian.CodeInvalidSettings {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
}

func TestErrorOfACallbackIsReportedUntilItSucceeds(t *testing.T) {
	t.Setenv("MERIDIAN_INSTANCE", "web")
	server := meridiantest.NewServer(t)
	server.SetDocument("shop/limits", `{"max_items": 1}`)
	live := open[limits](t, server.Client(t), "limits")
	live.Apply(func(now *limits) error {
		if now.MaxItems == 13 {
			return os.ErrInvalid
		}
		return nil
	})
	server.SetDocument("shop/limits", `{"max_items": 13}`)
	eventually(t, "the failure is reported", func() bool { return strings.Contains(string(server.Report("shop", "web")), `"failed"`) })
	if trouble := live.Status().Trouble; !errors.Is(trouble, os.ErrInvalid) {
		t.Errorf("trouble: %v", trouble)
	}
	server.SetDocument("shop/limits", `{"max_items": 2}`)
	eventually(t, "the success is reported", func() bool { return strings.Contains(string(server.Report("shop", "web")), `"applied"`) })
}

func TestErrorOfACallbackStaysIfItsValueArrivedDuringAnEarlierRound(t *testing.T) {
	t.Setenv("MERIDIAN_INSTANCE", "web")
	server := meridiantest.NewServer(t)
	server.SetDocument("shop/limits", `{"max_items": 1}`)
	live := open[limits](t, server.Client(t), "limits")
	started, proceed := make(chan struct{}), make(chan struct{})
	live.OnChange(func(now *limits) {
		if now.MaxItems == 2 {
			close(started)
			<-proceed
		}
	})
	live.Apply(func(now *limits) error {
		if now.MaxItems == 13 {
			return os.ErrInvalid
		}
		return nil
	})

	// The second callback gets 13 in the round for 2, and has nothing to do in the round for 13.
	server.SetDocument("shop/limits", `{"max_items": 2}`)
	<-started
	server.SetDocument("shop/limits", `{"max_items": 13}`)
	eventually(t, "the value is replaced", func() bool { return live.Get().MaxItems == 13 })
	close(proceed)

	rejected := fmt.Sprintf(`"rejected_revision":%d`, live.Revision())
	eventually(t, "the failure is reported", func() bool { return strings.Contains(string(server.Report("shop", "web")), rejected) })
}

func TestLiveSecretIsRefreshed(t *testing.T) {
	server := meridiantest.NewServer(t)
	server.SetSecret("shop/db", "first")
	client := server.Client(t)
	live, err := client.SecretLive(t.Context(), "shop/db", "")
	if err != nil || string(live.Get().Value()) != "first" {
		t.Fatalf("%v", err)
	}
	for name, code := range map[string]string{"shop/other": "SECRET_NOT_FOUND", "no name": meridian.CodeInvalidArgument} {
		if _, err := client.SecretLive(t.Context(), name, ""); codeOf(err) != code {
			t.Errorf("%s: %v", name, err)
		}
	}
	server.SetSecret("shop/db", "second")
	if err := live.Refresh(t.Context()); err != nil || string(live.Get().Value()) != "second" {
		t.Errorf("after a refresh: %v", err)
	}
}
