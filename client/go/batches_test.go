package meridian

import (
	"fmt"
	"log/slog"
	"reflect"
	"testing"
)

func TestSlowCallbackGetsTheResultOfTooManyEvents(t *testing.T) {
	client, err := NewClient(Options{Endpoints: []string{"http://member.test"}, Instance: "-", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	keys := &LiveKeys{client: client, entries: map[string]Entry{"old": {Key: "old", Version: 1}}, queues: map[*batchQueue]bool{}}
	batches := make(chan KeyBatch)
	proceed := make(chan struct{})
	keys.OnChange(func(batch KeyBatch) {
		batches <- batch
		<-proceed
	})
	if first := <-batches; first.Reset != ResetInitial || len(first.Events) != 1 {
		t.Fatalf("first batch: %+v", first)
	}
	deleted := func(key string) KeyEvent { return KeyEvent{Entry: Entry{Key: key}, Deleted: true} }
	kept := KeyEvent{Entry: Entry{Key: "kept", Version: 1}}
	keys.apply([]KeyEvent{deleted("old"), kept}, 1)
	for number := range waitingEventsMax / 2 {
		key := fmt.Sprint("passing-", number)
		keys.apply([]KeyEvent{{Entry: Entry{Key: key, Version: 1}}, deleted(key)}, int64(2+number))
	}
	close(proceed)
	expected := KeyBatch{Revision: waitingEventsMax/2 + 1, Events: []KeyEvent{kept, deleted("old")}, Reset: ResetOverflow}
	if found := <-batches; !reflect.DeepEqual(found, expected) {
		t.Errorf("%+v", found)
	}
}

func TestPrefixEndsAfterItsLastKey(t *testing.T) {
	for prefix, end := range map[string]string{"a/": "a0", "a\xff": "b", "\xff\xff": "\x00", "": "\x00"} {
		if found := prefixRange(prefix); string(found.End) != end {
			t.Errorf("%q: %q", prefix, found.End)
		}
	}
}
