package meridian

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	keysMaxDefault = 100_000
	// CodeTooManyKeys means that a live map would have more keys than its limit.
	CodeTooManyKeys = "TOO_MANY_KEYS"
	// progressInterval is how often members name their revision, so that a compaction does not overtake a watch without events. Members
	// without heartbeats are asked for it as often as for those.
	progressInterval = 30 * time.Second
)

// WatchOption changes how a live map is opened.
type WatchOption func(*watch)

// KeysMax sets how many keys a live map may have, instead of 100,000. Beyond that, it is [Stale].
func KeysMax(count int) WatchOption { return func(w *watch) { w.keysMax = count } }

// KeysCache sets a folder for the keys of a live map, in place of that of MERIDIAN_CACHE. If no member answers within two seconds, the
// map starts [Stale] with the stored keys, or with none. An empty name means no cache.
func KeysCache(folder string) WatchOption { return func(w *watch) { w.folder = folder } }

// Watch follows one key until the client or the map is closed. Without a cache, it fails if the key cannot be read now.
func (kv KV) Watch(ctx context.Context, key string, options ...WatchOption) (*LiveKeys, error) {
	return kv.watch(ctx, key, keyRange{Key: []byte(key)}, options)
}

// WatchPrefix is like [KV.Watch] for all keys with a prefix.
func (kv KV) WatchPrefix(ctx context.Context, prefix string, options ...WatchOption) (*LiveKeys, error) {
	return kv.watch(ctx, prefix, prefixRange(prefix), options)
}

// watch keeps a live map current:
//
//	list at one revision --> stream from the next one --> after a failure, from behind the last revision
//	        '<-- compaction, restore --'
type watch struct {
	kv      KV
	keys    *LiveKeys
	watched keyRange
	keysMax int
	folder  string
	// cache is nil without a folder.
	cache *keyCache
	// first gets the outcome of the first stream.
	first chan error

	// reset is set while the keys have to be listed again.
	reset ResetReason
	// cluster and generation are those of the last list.
	cluster       string
	generation    uint64
	hasHeartbeats bool
}

func (kv KV) watch(ctx context.Context, name string, watched keyRange, options []WatchOption) (*LiveKeys, error) {
	following, cancel := context.WithCancel(kv.client.ctx)
	keys := &LiveKeys{client: kv.client, name: name, cancel: cancel, queues: map[*batchQueue]bool{}, status: Status{State: Stale, Since: time.Now()}}
	w := &watch{kv: kv, keys: keys, watched: watched, keysMax: keysMaxDefault, folder: kv.client.defaults.Cache, first: make(chan error, 1)}
	for _, option := range options {
		option(w)
	}
	if w.folder != "" {
		w.cache = newKeyCache(keys, watched, w.folder)
		kv.client.start(func() { w.cache.run(following) })
	}
	err := w.open(ctx)
	isListed := w.reset == ""
	if err == nil && !kv.client.start(func() { w.run(following) }) {
		err = errClosed
	}
	if err == nil && isListed {
		// A missing permission to watch is an error. If only the stream fails, the map is stale.
		select {
		case err = <-w.first:
		case <-time.After(startPatience):
		case <-ctx.Done():
		}
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return keys, nil
}

// open gives the map its first keys: those of a member, or else those of the cache.
func (w *watch) open(ctx context.Context) error {
	if w.cache == nil {
		return w.list(ctx)
	}
	// Only the first answer has to be quick: a large map needs longer.
	brief, cancel := context.WithTimeout(ctx, startPatience-w.kv.client.members.silence())
	defer cancel()
	_, err := w.kv.read(brief, rangeRequest{keyRange: w.watched, Limit: 1, allowsStale: true})
	if err == nil {
		err = w.list(ctx)
	}
	if err == nil || asError(err).isLasting() || asError(err).isOwn() || errors.Is(ctx.Err(), context.Canceled) {
		return err
	}
	w.cache.load()
	w.keys.setTrouble(err)
	w.reset = ResetCache
	return nil
}

func (w *watch) tellFirst(outcome error) {
	select {
	case w.first <- outcome:
	default:
	}
}

func (w *watch) tooMany() error {
	message := fmt.Sprintf("the prefix %q has more than %d keys", w.keys.name, w.keysMax)
	return &Error{Code: CodeTooManyKeys, Message: message, Hint: "watch a longer prefix, or raise KeysMax", Status: http.StatusRequestEntityTooLarge}
}

// list replaces the content of the map.
func (w *watch) list(ctx context.Context) error {
	entries := map[string]Entry{}
	// A member that is cut off may have older keys than the map.
	allowsStale := w.keys.Status().Revision == 0
	header, err := w.kv.scan(ctx, w.watched, 0, allowsStale, func(entry Entry) bool {
		entries[entry.Key] = entry
		return len(entries) <= w.keysMax
	})
	if err != nil {
		return err
	}
	if header.isFromCutOffMember && w.cache != nil && w.cache.isAheadOf(header.Revision) {
		return errOlderCopy
	}
	if len(entries) > w.keysMax {
		return w.tooMany()
	}
	if w.reset != "" && w.reset != ResetCache {
		w.kv.client.log().Warn("meridian: keys were read again, so single changes are missing", "keys", w.keys.name, "reason", w.reset)
	}
	w.keys.replace(entries, header.Revision, w.reset)
	w.keys.pulse.beat(missedHeartbeats * heartbeat)
	w.cache.update()
	w.generation, _ = w.kv.client.members.epoch.current()
	w.cluster, w.reset = header.Cluster, ""
	return nil
}

func (w *watch) run(ctx context.Context) {
	retry := reconnection{members: w.kv.client.members}
	for ctx.Err() == nil {
		var err error
		if w.reset != "" {
			err = w.list(ctx)
		}
		if err == nil {
			err = w.stream(ctx, &retry)
		}
		pause, trouble := retry.after(err)
		if trouble != nil && ctx.Err() == nil {
			w.keys.setTrouble(trouble)
			if asError(trouble).isLasting() {
				w.tellFirst(trouble)
			} else {
				w.tellFirst(nil)
			}
		}
		sleep(ctx, pause)
	}
}

func (w *watch) request() request {
	create := struct {
		keyRange
		Start    int64 `json:"start_revision,string"`
		Progress bool  `json:"progress_notify"`
	}{w.watched, w.keys.Status().Revision + 1, true}
	call := jsonRequest(http.MethodPost, "/v3/watch", map[string]any{"create_request": create})
	interval := heartbeat
	if w.hasHeartbeats {
		interval = progressInterval
	}
	call.headers.Set("Meridian-Progress-Interval-Ms", strconv.FormatInt(interval.Milliseconds(), 10))
	return call
}

// watchLine is a line of the stream.
type watchLine struct {
	Result struct {
		Header    wireHeader `json:"header"`
		ID        int64      `json:"watch_id,string"`
		Created   bool       `json:"created"`
		Canceled  bool       `json:"canceled"`
		Compacted int64      `json:"compact_revision,string"`
		Reason    string     `json:"cancel_reason"`
		Events    []struct {
			Type  string    `json:"type"`
			Entry wireEntry `json:"kv"`
		} `json:"events"`
	} `json:"result"`
	Error *struct {
		Message string `json:"message"`
		Status  int    `json:"http_code"`
	} `json:"error"`
}

// stream follows the keys at one member, and returns why the stream has ended.
func (w *watch) stream(ctx context.Context, retry *reconnection) error {
	members := w.kv.client.members
	response, err := members.openStream(ctx, w.request(), retry.failures)
	if err != nil {
		return err
	}
	defer response.close()
	if response.generation != w.generation {
		return w.listAgain(ResetRestored)
	}
	w.hasHeartbeats = response.hasHeartbeats
	lines := eventReader{input: bufio.NewReaderSize(response, 16<<10)}
	for {
		text, err := lines.line(eventBytesMax)
		if err != nil {
			return err
		}
		var line watchLine
		if len(text) > 0 {
			if err := json.Unmarshal(text, &line); err != nil {
				return unreadable(err)
			}
			if err := w.handle(ctx, &line); err != nil {
				if members.credentials.explain(asError(err)); err != errRestart && !asError(err).isLasting() {
					response.leave()
				}
				return err
			}
		} else if members.isReplaced(response.opened) {
			return errRestart
		}
		// The first line precedes the events that the map has missed.
		if !line.Result.Created || line.Result.Header.Revision <= w.keys.Status().Revision {
			response.feed(&w.keys.pulse)
		}
		retry.works()
	}
}

func (w *watch) listAgain(why ResetReason) error {
	w.reset = why
	return errRestart
}

// handle processes a line. An error ends the stream.
func (w *watch) handle(ctx context.Context, line *watchLine) error {
	result, known := &line.Result, w.keys.Status().Revision
	switch {
	case line.Error != nil:
		return &Error{Code: CodeUnavailable, Message: line.Error.Message, Status: line.Error.Status}
	case result.Compacted > 0:
		return w.listAgain(ResetCompacted)
	case result.Canceled:
		return cancellation(result.Reason)
	case result.Created:
		return w.begin(ctx, result.Header, known)
	}
	var events []KeyEvent
	revision := result.Header.Revision
	for _, event := range result.Events {
		// While a watch catches up, the header is ahead of its events.
		if revision = event.Entry.Revision; revision > known {
			events = append(events, KeyEvent{Entry: event.Entry.entry(), Deleted: event.Type == "DELETE"})
		}
	}
	if w.keys.apply(events, revision) > w.keysMax {
		w.reset = ResetOverflow
		return w.tooMany()
	}
	if len(events) > 0 {
		w.cache.update()
	}
	return nil
}

// begin checks that the revisions of a member continue the known ones.
func (w *watch) begin(ctx context.Context, header wireHeader, known int64) error {
	if header.Cluster != w.cluster && header.Cluster != "" && w.cluster != "" {
		return w.listAgain(ResetRestored)
	}
	if header.Revision < known {
		// This member can be behind, but a linearizable read cannot.
		found, err := w.kv.read(ctx, rangeRequest{keyRange: w.watched, CountOnly: true})
		if err != nil {
			return err
		}
		if found.Header.Revision < known {
			return w.listAgain(ResetRestored)
		}
	}
	w.keys.setTrouble(nil)
	w.tellFirst(nil)
	return nil
}

// cancellation converts the reason for which a member has ended a watch. etcd's API has only a text for it.
func cancellation(reason string) *Error {
	problem := &Error{Code: CodeUnavailable, Message: cmp.Or(reason, "the member ended the watch")}
	if strings.Contains(reason, "permission denied") {
		problem.Code, problem.Status = "PERMISSION_DENIED", http.StatusForbidden
	} else if strings.Contains(reason, "auth token") {
		problem.Code, problem.Status = "INVALID_AUTH_TOKEN", http.StatusUnauthorized
	}
	return problem
}
