package meridian

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"
)

const (
	// documentsMax limits the documents of one target, as members do.
	documentsMax = 4096
	// restartDelay collects documents that are opened one after another, before the stream is opened again with all of them.
	restartDelay = 100 * time.Millisecond
	// switchWaitMax limits the wait for a synchronised switch. The clock of this host may be wrong.
	switchWaitMax = 10 * time.Second
	// codeNotServed is the answer of an agent for what its settings exclude.
	codeNotServed = "NOT_SERVED"
	processHeader = "Meridian-Process"
)

// feed follows all documents of a target on one stream, so that their values are of one revision:
//
//	member --events--> round of documents --revision--> replace all values --> callbacks
//
// The feed of the first target also has the secrets.
//
// Older members send one document for each stream. Then each feed has one document.
type feed struct {
	client *Client
	key    string
	target Target
	// isSingle says that the feed has one document, on a stream of the older kind.
	isSingle bool
	pulse    pulse

	// The lock of the client guards the following fields.
	documents map[string]*followedDocument
	// restores counts how often the cluster went back to an older state.
	restores uint64
	// restart ends the current stream, because the documents have changed.
	restart context.CancelCauseFunc
	timer   *time.Timer

	// Only the goroutine of the feed uses these. The generation is that of the cluster that has answered last; it is unknown if the
	// first value is from the cache.
	readRevision int64
	generation   uint64
	isKnown      bool
	differences  differenceDecoder
}

type followedDocument struct {
	document Document
	// id is that of the last event; empty to receive the document again.
	id        string
	followers []*follower
	// problem says why there is no document.
	problem *Error
}

var (
	errRestart   = errors.New("the stream starts again")
	errOlderCopy = &Error{Code: codeCutOff, Message: "the member is cut off, and has older data than this program"}
	errEnded     = &Error{Code: CodeUnavailable, Message: "the member ended the stream"}
)

// follow adds a live value to the feed of its target, which sends its document again.
func (c *Client) follow(f *follower) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.followLocked(f); err != nil {
		return err
	}
	if target := f.document.config.target; c.firstTarget == nil && f.document.feedKey() == target.key() {
		c.firstTarget = &target
		c.moveSecrets(c.feeds[Document{kind: secretKind}.feedKey()])
	}
	return nil
}

// moveSecrets passes the secrets of a feed, which can be nil, to the one that is now right for them. It needs the lock.
func (c *Client) moveSecrets(from *feed) {
	if from == nil {
		return
	}
	for name, entry := range maps.Clone(from.documents) {
		if entry.document.kind != secretKind {
			continue
		}
		delete(from.documents, name)
		from.restartSoon()
		for _, each := range entry.followers {
			to, err := c.followLocked(each)
			if err != nil {
				// The client is closed, or the other feed is full.
				from.documents[name] = entry
				break
			}
			// Live values ignore contents from before the last restore that they know.
			to.restores = max(to.restores, from.restores)
		}
	}
}

func (c *Client) followLocked(f *follower) (*feed, error) {
	target, key := f.document.config.target, f.document.feedKey()
	if c.hasSingleStreams {
		key = singleKey(f.document)
	} else if f.document.kind == secretKind && c.firstTarget != nil && !c.areSecretsApart {
		target, key = *c.firstTarget, c.firstTarget.key()
	}
	found := c.feeds[key]
	if found == nil {
		found = &feed{client: c, key: key, target: target, isSingle: c.hasSingleStreams, documents: map[string]*followedDocument{}}
		generation, cluster := c.members.epoch.current()
		found.generation, found.isKnown = generation, cluster != 0
		if !c.startLocked(found.run) {
			return nil, errClosed
		}
		c.feeds[key] = found
	}
	name := f.document.String()
	entry := found.documents[name]
	if entry == nil {
		if len(found.documents) >= documentsMax {
			return nil, &Error{Code: CodeInvalidSettings, Message: fmt.Sprintf("a client follows at most %d documents of a target", documentsMax)}
		}
		entry = &followedDocument{document: f.document}
		found.documents[name] = entry
	}
	if !slices.Contains(entry.followers, f) {
		entry.followers = append(entry.followers, f)
	}
	// The stream may have sent a newer document after this value was read.
	entry.id = ""
	found.restartSoon()
	return found, nil
}

// feedKey identifies the feed of a document. A stream has either the definitions of flags or the plain document with them.
func (d Document) feedKey() string {
	if d.kind == secretKind || d.kind == plainKind && d.name == flagsDocument {
		return d.config.target.key() + "\x00\x00" + string(d.kind)
	}
	return d.config.target.key()
}

func singleKey(document Document) string {
	return document.feedKey() + "\x00\x00" + document.String()
}

// unfollow removes a live value.
func (c *Client) unfollow(f *follower) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, found := range c.feeds {
		entry := found.documents[f.document.String()]
		if entry == nil || !slices.Contains(entry.followers, f) {
			continue
		}
		entry.followers = slices.DeleteFunc(entry.followers, func(other *follower) bool { return other == f })
		if len(entry.followers) == 0 {
			delete(found.documents, f.document.String())
			found.restartSoon()
		}
	}
	c.reports.changed()
}

// restartSoon needs the lock of the client.
func (f *feed) restartSoon() {
	if f.timer != nil || f.restart == nil {
		return
	}
	f.timer = time.AfterFunc(restartDelay, func() {
		f.client.mu.Lock()
		defer f.client.mu.Unlock()
		f.timer = nil
		f.restart(errRestart)
	})
}

// isIncomplete reports whether documents were added after the stream began. A round without them would show two revisions at once.
func (f *feed) isIncomplete() bool {
	f.client.mu.Lock()
	defer f.client.mu.Unlock()
	return f.timer != nil
}

// begin returns the documents for the next stream. It returns false if there are none, which ends the feed.
func (f *feed) begin() (context.Context, []followedDocument, bool) {
	f.client.mu.Lock()
	defer f.client.mu.Unlock()
	if f.timer != nil {
		f.timer.Stop()
		f.timer = nil
	}
	if len(f.documents) == 0 || f.client.isClosed {
		delete(f.client.feeds, f.key)
		return nil, nil, false
	}
	documents := make([]followedDocument, 0, len(f.documents))
	for _, entry := range f.documents {
		documents = append(documents, *entry)
	}
	ctx, cancel := context.WithCancelCause(f.client.ctx)
	f.restart = cancel
	return ctx, documents, true
}

// run opens one stream after another, until no live value is left.
func (f *feed) run() {
	retry := reconnection{members: f.client.members}
	for {
		ctx, documents, isNeeded := f.begin()
		if !isNeeded {
			return
		}
		err := f.stream(ctx, documents, &retry)
		if ctx.Err() != nil {
			err = errRestart
		}
		pause, trouble := retry.after(err)
		if trouble != nil {
			f.lost(trouble)
		}
		sleep(ctx, pause)
		f.restart(nil)
	}
}

// request asks for all documents that have changed since the last stream.
func (f *feed) request(documents []followedDocument) request {
	headers := http.Header{"Accept": {"text/event-stream"}}
	if slices.ContainsFunc(documents, func(each followedDocument) bool { return each.document.kind == flagsKind }) {
		headers.Set("Meridian-Flags", "flagd")
	}
	if options := f.client.options; options.Instance != "" && countSecrets(documents) < len(documents) {
		headers.Set("Meridian-Instance", options.Instance)
		if !options.CommittedOnly {
			headers.Set(processHeader, f.client.process)
		}
	}
	if f.isSingle {
		if id := documents[0].id; id != "" {
			headers.Set("Last-Event-ID", id)
		}
		return request{method: http.MethodGet, path: documents[0].document.path(), headers: headers, allowsStale: true}
	}
	if !f.differences.hasFailed {
		headers.Set("Meridian-Differences", "true")
	}
	type wanted struct {
		Application string `json:"application"`
		Document    string `json:"document"`
		Known       string `json:"known,omitempty"`
	}
	var body struct {
		Target    reportTarget `json:"target"`
		Documents []wanted     `json:"documents"`
	}
	body.Target = f.target.report()
	for _, each := range documents {
		body.Documents = append(body.Documents, wanted{each.document.config.application, each.document.name, each.id})
	}
	text, _ := json.Marshal(body)
	headers.Set("Content-Type", "application/json")
	return request{method: http.MethodPost, path: "/v1/config/watch", headers: headers, body: text, allowsStale: true}
}

// stream follows the documents at one member, and returns why the stream has ended.
func (f *feed) stream(ctx context.Context, documents []followedDocument, retry *reconnection) error {
	members := f.client.members
	f.differences.resume(documents)
	response, err := members.openStream(ctx, f.request(documents), retry.failures)
	if err != nil {
		problem := asError(err)
		// Earlier agents and members refuse the whole stream. The secrets must not end the documents.
		isRefused := problem.Status == http.StatusBadRequest || problem.Code == codeNotServed
		if secrets := countSecrets(documents); isRefused && secrets > 0 && secrets < len(documents) {
			f.separateSecrets()
			return errRestart
		}
		isUnknown := problem.Status == http.StatusNotFound && problem.Code != codeNotServed || problem.Status == http.StatusMethodNotAllowed
		if isUnknown && !f.isSingle {
			f.split()
			return errRestart
		}
		return err
	}
	defer response.close()
	round := round{feed: f, stream: response, isFirst: true, generation: response.generation}
	if f.isSingle && documents[0].id != "" {
		// There is no event if the document has not changed.
		response.feed(&f.pulse)
		f.connected()
	}
	events := eventReader{input: bufio.NewReaderSize(response, 16<<10)}
	for {
		event, err := events.next()
		if err != nil {
			return err
		}
		if event.name != "" {
			if err := round.add(ctx, event); err != nil {
				members.credentials.explain(asError(err))
				return err
			}
		} else if members.isReplaced(response.opened) {
			return errRestart
		}
		retry.works()
	}
}

func countSecrets(documents []followedDocument) (count int) {
	for _, each := range documents {
		if each.document.kind == secretKind {
			count++
		}
	}
	return count
}

// separateSecrets gives the secrets a stream without documents.
func (f *feed) separateSecrets() {
	f.client.log().Warn("meridian: the agent or member sends secrets apart from documents, so they do not change together")
	f.client.mu.Lock()
	defer f.client.mu.Unlock()
	f.client.areSecretsApart = true
	f.client.moveSecrets(f)
}

// split gives each document a stream of its own.
func (f *feed) split() {
	f.client.log().Debug("meridian: the members are older and send one document for each stream")
	f.client.mu.Lock()
	f.client.hasSingleStreams = true
	documents := f.documents
	f.documents = map[string]*followedDocument{}
	f.client.mu.Unlock()
	for _, entry := range documents {
		for _, each := range entry.followers {
			// Fails only if the client was closed meanwhile.
			_ = f.client.follow(each)
		}
	}
}

// followers returns the live values of all documents, or only of those that exist.
func (f *feed) followers(areExisting bool) (followers []*follower) {
	f.client.mu.Lock()
	defer f.client.mu.Unlock()
	for _, entry := range f.documents {
		if entry.problem == nil || !areExisting {
			followers = append(followers, entry.followers...)
		}
	}
	return followers
}

func (f *feed) connected() {
	for _, each := range f.followers(true) {
		each.stream.Store(&f.pulse)
		each.connected()
	}
}

func (f *feed) lost(err error) {
	for _, each := range f.followers(false) {
		each.lost(err, "")
		if asError(err).isLasting() {
			each.hear(err)
		}
	}
}
