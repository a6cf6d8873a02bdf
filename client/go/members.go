package meridian

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

const (
	// requestTimeout limits a request with all its attempts, unless its context ends earlier.
	requestTimeout = 10 * time.Second
	// attemptTimeout limits the time until the answer of one member begins. Then another one is asked.
	attemptTimeout = 2500 * time.Millisecond
	// shortestAttempt is not divided between members.
	shortestAttempt = 500 * time.Millisecond
	connectTimeout  = 2 * time.Second
	// bodyBytesMax limits an answer. Members limit documents to less.
	bodyBytesMax = 128 << 20

	firstPause = 25 * time.Millisecond
	longPause  = 2 * time.Second
)

// request is a request that can be sent again to another member.
type request struct {
	method, path string
	headers      http.Header
	body         []byte
}

// answer is a successful response.
type answer struct {
	status  int
	headers http.Header
	body    []byte
}

// members sends requests to one member at a time, and to the next one after a failure.
type members struct {
	options     *Options
	credentials credentials
	epoch       epochCheck

	mu        sync.Mutex
	preferred int
	transport *http.Transport
	// generation is that of the credentials of the transport.
	generation uint64
	// silentSince is the start of the first request after the last answer; zero if the last request was answered.
	silentSince time.Time
	isClosed    bool
	// connections are the open ones.
	connections sync.WaitGroup
}

func newMembers(options *Options) *members {
	return &members{
		options:     options,
		credentials: credentials{options: options},
		preferred:   rand.IntN(len(options.Endpoints)),
	}
}

// connection returns the transport for the current credentials. There is one at a time, so connections are reused.
func (m *members) connection() (*http.Transport, snapshot, error) {
	current, err := m.credentials.current()
	if err != nil {
		return nil, current, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isClosed {
		return nil, current, &Error{Code: CodeClosed, Message: "the client is closed"}
	}
	if m.transport == nil || m.generation != current.generation {
		if m.transport != nil {
			m.transport.CloseIdleConnections()
		}
		m.transport = &http.Transport{
			Proxy:               proxyOf,
			DialContext:         m.dial,
			TLSClientConfig:     current.tls,
			TLSHandshakeTimeout: connectTimeout,
			MaxIdleConnsPerHost: 8,
			IdleConnTimeout:     30 * time.Second,
			DisableCompression:  true,
		}
		m.generation = current.generation
	}
	return m.transport, current, nil
}

// proxyOf returns the proxy for an address with TLS, which cannot read what it passes on. Addresses of this host never have one.
func proxyOf(call *http.Request) (*url.URL, error) {
	if call.URL.Scheme != "https" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(call)
}

func (m *members) endpoint() (int, string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.silentSince.IsZero() {
		m.silentSince = time.Now()
	}
	return m.preferred, m.options.Endpoints[m.preferred]
}

// leave lets the next request use another member, unless another request has already changed it.
func (m *members) leave(failed int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.preferred == failed {
		m.preferred = (failed + 1) % len(m.options.Endpoints)
	}
}

func (m *members) answered() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.silentSince = time.Time{}
}

// silence returns how long requests have been waiting for any member.
func (m *members) silence() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.silentSince.IsZero() {
		return 0
	}
	return time.Since(m.silentSince)
}

// opened is a successful response of one member. The caller closes its body.
type opened struct {
	*http.Response
	// leave lets the next request go to another member.
	leave func()
	// generation is that of the cluster, credentials that of the token and the certificates.
	generation, credentials uint64
}

// open sends a request to the preferred member once. Unsuccessful answers are errors. After an error that another member may not have,
// the next request goes to that one.
func (m *members) open(ctx context.Context, r request) (*opened, error) {
	transport, credentials, err := m.connection()
	if err != nil {
		return nil, err
	}
	at, endpoint := m.endpoint()
	call, err := http.NewRequestWithContext(ctx, r.method, endpoint+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, &Error{Code: CodeInvalidSettings, Message: err.Error(), cause: err}
	}
	for name, values := range r.headers {
		call.Header[name] = values
	}
	if credentials.token != "" {
		call.Header.Set("Authorization", "Bearer "+credentials.token)
	}
	if m.options.Tenant != "" {
		call.Header.Set("Meridian-Tenant", m.options.Tenant)
	}
	if m.options.AllowMasked {
		call.Header.Set("Meridian-Masks", "true")
	}
	call.Header.Set("User-Agent", "meridian-go/"+Version)
	m.epoch.add(call.Header)
	response, err := transport.RoundTrip(call)
	if err != nil {
		if !isCancelled(ctx) {
			m.leave(at)
		}
		return nil, &Error{Code: CodeUnavailable, Message: fmt.Sprintf("%s does not answer: %v", endpoint, err), cause: err}
	}
	generation, err := m.epoch.check(response.Header)
	// A redirect is the answer of a proxy or a login page. The token must not follow it.
	if err == nil && response.StatusCode >= 300 && response.StatusCode != http.StatusNotModified {
		body, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10))
		found := readProblem(response.StatusCode, body)
		found.readRetryAfter(response.Header)
		err = found
		if found.isLasting() {
			m.answered()
		}
	}
	if err != nil {
		response.Body.Close()
		if !asError(err).isLasting() {
			m.leave(at)
		}
		return nil, err
	}
	m.answered()
	return &opened{
		Response:    response,
		leave:       func() { m.leave(at) },
		generation:  generation,
		credentials: credentials.generation,
	}, nil
}

// isReplaced reports whether a stream has to start again, with a new token or certificate, or at a restored cluster.
func (m *members) isReplaced(stream *opened) bool {
	credentials, err := m.credentials.current()
	generation, _ := m.epoch.current()
	return err == nil && credentials.generation != stream.credentials || generation != stream.generation
}

// isCancelled reports whether the caller has ended a request, which says nothing about the member. The end of the caller's time does: the
// member was silent.
func isCancelled(ctx context.Context) bool {
	return errors.Is(ctx.Err(), context.Canceled) && !errors.Is(context.Cause(ctx), errSilent)
}

// errSilent is the cause of a context that ended because a member did not answer in time.
var errSilent = errors.New("no answer in time")

// attemptLimit leaves time to ask another member, also if the caller has little of it.
func (m *members) attemptLimit(ctx context.Context) time.Duration {
	deadline, isLimited := ctx.Deadline()
	left := time.Until(deadline)
	if !isLimited || len(m.options.Endpoints) < 2 || left < shortestAttempt {
		return attemptTimeout
	}
	return min(attemptTimeout, left/2)
}

// attempt sends a request to one member and reads the answer.
func (m *members) attempt(ctx context.Context, r request) (*answer, error) {
	limit := m.attemptLimit(ctx)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Only until the answer begins: a large document on a slow network needs longer.
	silence := time.AfterFunc(limit, func() { cancel(errSilent) })
	response, err := m.open(ctx, r)
	silence.Stop()
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, bodyBytesMax+1))
	if err != nil {
		if !isCancelled(ctx) {
			response.leave()
		}
		return nil, asError(err)
	}
	if len(body) > bodyBytesMax {
		return nil, &Error{Code: CodeUnavailable, Message: fmt.Sprintf("the answer has more than %d bytes", bodyBytesMax)}
	}
	return &answer{status: response.StatusCode, headers: response.Header, body: body}, nil
}

// do sends a request until a member answers it. All requests of this client can be repeated.
func (m *members) do(ctx context.Context, r request) (*answer, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	hasNewToken := false
	for failures := 0; ; failures++ {
		found, err := m.attempt(ctx, r)
		if err == nil {
			return found, nil
		}
		problem := asError(err)
		switch {
		case problem.isOwn():
			return nil, err
		case problem.Status == http.StatusUnauthorized && !hasNewToken:
			hasNewToken = true
			m.credentials.expire()
			continue
		case problem.isLasting():
			return nil, err
		case problem.retryAfter > 0:
			pause := problem.requestedPause()
			if deadline, _ := ctx.Deadline(); time.Until(deadline) <= pause || !sleep(ctx, pause) {
				return nil, err
			}
			continue
		}
		// Every other member is asked once before the first pause.
		if failures+1 < len(m.options.Endpoints) && ctx.Err() == nil {
			continue
		}
		if !sleep(ctx, pauseAfter(failures+1-len(m.options.Endpoints))) {
			return nil, m.unavailable(problem)
		}
	}
}

// unavailable names all addresses, because a wrong one is the most frequent reason.
func (m *members) unavailable(last *Error) error {
	if last.Status != 0 {
		return last
	}
	return &Error{
		Code:    CodeUnavailable,
		Message: fmt.Sprintf("no member answered at %s; the last error: %s", strings.Join(m.options.Endpoints, ", "), last.Message),
		Hint:    "check the addresses in MERIDIAN_ENDPOINTS, and that a member or `meridian agent` runs there",
		cause:   last,
	}
}

// close returns when all connections are closed.
func (m *members) close() {
	m.mu.Lock()
	m.isClosed = true
	if m.transport != nil {
		m.transport.CloseIdleConnections()
	}
	m.mu.Unlock()
	m.connections.Wait()
}

// trackedConnection lets close wait for its end.
type trackedConnection struct {
	net.Conn
	ended func()
}

func (c trackedConnection) Close() error {
	defer c.ended()
	return c.Conn.Close()
}

func (m *members) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: connectTimeout}
	m.connections.Add(1)
	connection, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		m.connections.Done()
		return nil, err
	}
	return trackedConnection{connection, sync.OnceFunc(m.connections.Done)}, nil
}

// pauseAfter returns a random pause, so that many programs do not repeat their requests at the same time.
func pauseAfter(failures int) time.Duration {
	limit := min(firstPause<<min(max(failures, 0), 7), longPause)
	return time.Duration(rand.Int64N(int64(limit)))
}

// sleep returns false if the context ended first.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
