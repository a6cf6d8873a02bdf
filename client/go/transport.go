package meridian

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

// connection returns the transports for the current credentials. A member has one at a time, so connections are reused.
func (m *members) connection() ([]*http.Transport, snapshot, error) {
	current, err := m.credentials.current()
	if err != nil {
		return nil, current, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isClosed {
		return nil, current, errClosed
	}
	if m.transports == nil || m.generation != current.generation {
		m.closeIdle()
		m.transports = make([]*http.Transport, len(m.options.Endpoints))
		for at := range m.transports {
			m.transports[at] = &http.Transport{
				Proxy:               proxyOf,
				DialContext:         m.dial,
				TLSClientConfig:     current.tls,
				TLSHandshakeTimeout: connectTimeout,
				MaxIdleConnsPerHost: 8,
				IdleConnTimeout:     30 * time.Second,
				DisableCompression:  true,
			}
		}
		m.generation = current.generation
	}
	return m.transports, current, nil
}

// closeIdle needs the lock.
func (m *members) closeIdle() {
	for _, transport := range m.transports {
		transport.CloseIdleConnections()
	}
}

// proxyOf returns the proxy for an address with TLS, which cannot read what it passes on. Addresses of this host never have one.
func proxyOf(call *http.Request) (*url.URL, error) {
	if call.URL.Scheme != "https" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(call)
}

// close returns when all connections are closed.
func (m *members) close() {
	m.mu.Lock()
	m.isClosed = true
	m.stopProbes()
	m.closeIdle()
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

// socketAddress stands for the socket of an endpoint in URLs.
func socketAddress(at int) string { return fmt.Sprintf("socket-%d.invalid:80", at) }

func (m *members) dial(ctx context.Context, network, address string) (net.Conn, error) {
	for at, endpoint := range m.options.Endpoints {
		if path, isSocket := strings.CutPrefix(endpoint, socketPrefix); isSocket && address == socketAddress(at) {
			network, address = "unix", path
		}
	}
	dialer := net.Dialer{Timeout: connectTimeout}

	// A probe can begin while the client is being closed.
	m.mu.Lock()
	if m.isClosed {
		m.mu.Unlock()
		return nil, errClosed
	}
	m.connections.Add(1)
	m.mu.Unlock()

	connection, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		m.connections.Done()
		return nil, err
	}
	return trackedConnection{connection, sync.OnceFunc(m.connections.Done)}, nil
}
