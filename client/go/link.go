package meridian

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// traffic is a class of requests. No class waits behind another one.
type traffic int

const (
	// callTraffic passes the admission queue, and draws on the retry budget.
	callTraffic traffic = iota
	// controlTraffic consists of the small requests that keep leases, watches and reports current.
	controlTraffic
	// streamTraffic includes the lists that precede a stream, and the probes of members.
	streamTraffic
)

const (
	// controlConnectionsMax leaves 8 of 64 connections for streams, which need one each.
	controlConnectionsMax = 8
	// pingAfter is the silence after which an HTTP/2 connection is checked. It is longer than a
	// heartbeat, so a connection with a stream needs no pings.
	pingAfter = 1500 * time.Millisecond
	// streamBufferBytes limits the unread data of a slow watch.
	streamBufferBytes = 1 << 20
)

// link contains the connections to one member:
//
//	HTTP/2     one connection for all traffic; more if a proxy limits the streams of each
//	HTTP/1.1   a pool for each class of traffic
//
// The TLS handshake decides between them. Until the first one is complete, one request runs alone.
type link struct {
	multiplexed *http.Transport
	pools       [streamTraffic + 1]*http.Transport

	// negotiated is closed when the protocol is known. negotiating is full while a request finds out.
	negotiated, negotiating chan struct{}
	isMultiplexed           atomic.Bool
	// lastAnswer is nil before the first one.
	lastAnswer atomic.Pointer[time.Time]
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

func newLink(endpoint string, config *tls.Config, dial dialFunc) *link {
	l := &link{negotiated: make(chan struct{}), negotiating: make(chan struct{}, 1)}
	finishNegotiation := sync.OnceFunc(func() { close(l.negotiated) })
	if !strings.HasPrefix(strings.ToLower(endpoint), "https:") {
		finishNegotiation()
	}

	// Every handshake counts, because a load balancer can be replaced by one with another protocol.
	config = config.Clone()
	config.VerifyConnection = func(state tls.ConnectionState) error {
		l.isMultiplexed.Store(state.NegotiatedProtocol == "h2")
		finishNegotiation()
		return nil
	}

	transport := func(connectionsMax, idleMax int) *http.Transport {
		return &http.Transport{
			Proxy:               proxyOf,
			DialContext:         dial,
			TLSClientConfig:     config.Clone(),
			TLSHandshakeTimeout: connectTimeout,
			MaxConnsPerHost:     connectionsMax,
			MaxIdleConnsPerHost: idleMax,
			IdleConnTimeout:     30 * time.Second,
			DisableCompression:  true,
			ForceAttemptHTTP2:   true,
			HTTP2: &http.HTTP2Config{
				SendPingTimeout:           pingAfter,
				PingTimeout:               connectTimeout,
				MaxReceiveBufferPerStream: streamBufferBytes,
			},
		}
	}
	l.multiplexed = transport(1, 1)
	l.pools[callTraffic] = transport(pooledCallsMax, pooledCallsMax)
	l.pools[controlTraffic] = transport(controlConnectionsMax, controlConnectionsMax)
	l.pools[streamTraffic] = transport(0, 1)
	return l
}

func (l *link) roundTrip(call *http.Request, class traffic) (*http.Response, error) {
	if !isDone(l.negotiated) {
		select {
		case l.negotiating <- struct{}{}:
			defer func() { <-l.negotiating }()
		case <-l.negotiated:
		case <-call.Context().Done():
			return nil, context.Cause(call.Context())
		}
	}

	transport := l.pools[class]
	if !isDone(l.negotiated) || l.isMultiplexed.Load() {
		transport = l.multiplexed
	}
	response, err := transport.RoundTrip(call)
	if err != nil {
		return nil, withCause(call.Context(), err)
	}
	now := time.Now()
	l.lastAnswer.Store(&now)
	return response, nil
}

// withCause replaces the error of a cancelled context by its cause. net/http does that only for
// HTTP/1.1, and a silent member must not look like a cancellation by the caller.
func withCause(ctx context.Context, err error) error {
	if err == context.Canceled && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (l *link) hasAnsweredWithin(period time.Duration) bool {
	last := l.lastAnswer.Load()
	return last != nil && time.Since(*last) < period
}

func (l *link) closeIdle() {
	l.multiplexed.CloseIdleConnections()
	for _, pool := range l.pools {
		pool.CloseIdleConnections()
	}
}

// proxyOf returns the proxy for an address with TLS, which cannot read what it passes on. Addresses of this host never have one.
func proxyOf(call *http.Request) (*url.URL, error) {
	if call.URL.Scheme != "https" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(call)
}
