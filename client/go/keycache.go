package meridian

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"time"
)

const (
	// A map is stored as a whole, so each write is followed by a pause: this many times its duration, within these limits.
	keyCachePauseFactor                = 20
	keyCachePauseMin, keyCachePauseMax = 200 * time.Millisecond, 30 * time.Second
)

// keyCache keeps the keys of a live map in a cache file, as a document with the entries of etcd's gateway.
type keyCache struct {
	keys *LiveKeys
	file *ownFile
	// changed is full while the file lacks a change.
	changed chan struct{}
}

type cachedKeys struct {
	Entries []wireEntry `json:"kvs"`
}

func newKeyCache(keys *LiveKeys, watched keyRange, folder string) *keyCache {
	encoded := base64.StdEncoding.EncodeToString
	place := Config{client: keys.client, application: "$keys", target: Target{Environment: encoded(watched.End), Cache: folder}}
	return &keyCache{keys, &ownFile{document: place.Document(encoded(watched.Key))}, make(chan struct{}, 1)}
}

// read returns the stored keys and their revision. The map is nil if there are none that can be used.
func (c *keyCache) read() (map[string]Entry, int64) {
	var stored cachedKeys
	found, err := c.file.read()
	if err == nil && json.Unmarshal(found.content.body, &stored) != nil {
		err = c.file.fail(errors.New("the file does not contain keys"))
	}
	if err != nil {
		if err != errNotCached {
			c.keys.setCacheTrouble(err)
		}
		return nil, 0
	}
	entries := map[string]Entry{}
	for _, entry := range stored.Entries {
		entries[string(entry.Key)] = entry.entry()
	}
	return entries, found.content.revision
}

// isAheadOf reports whether the stored keys have a later revision.
func (c *keyCache) isAheadOf(revision int64) bool {
	found, err := c.file.read()
	return err == nil && revision < found.content.revision
}

// update has no effect on a nil cache.
func (c *keyCache) update() {
	if c != nil {
		signal(c.changed)
	}
}

// run stores changes, and the last one when ctx ends.
func (c *keyCache) run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-c.changed:
			began := time.Now()
			c.store()
			sleep(ctx, min(max(keyCachePauseFactor*time.Since(began), keyCachePauseMin), keyCachePauseMax))
		case <-ctx.Done():
		}
	}
	if len(c.changed) > 0 {
		c.store()
	}
}

func (c *keyCache) store() {
	entries, revision := c.keys.Snapshot()
	stored := cachedKeys{make([]wireEntry, 0, len(entries))}
	for _, e := range entries {
		stored.Entries = append(stored.Entries, wireEntry{[]byte(e.Key), append([]byte{}, e.Value...), e.Revision, e.CreateRevision, e.Version, e.Lease})
	}
	// Bytes and numbers can always be written.
	body, _ := json.Marshal(stored)
	_, cluster := c.keys.client.members.epoch.current()
	c.keys.setCacheTrouble(c.file.write(&cacheEntry{cluster, &content{body: body, revision: revision, readRevision: revision}}))
}

// signal fills a channel with room for one element.
func signal(channel chan<- struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}
