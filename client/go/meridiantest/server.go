// Package meridiantest has a member for unit tests: a small HTTP server on this host with documents, secrets, flags, keys and
// errors. It answers like a member, but has no environments, document history or permissions. Tests of code that only uses a value need
// [meridian.LocalLive].
package meridiantest

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	meridian "git.example.com/meridian.git/client/go"
)

// Server is a member for tests.
type Server struct {
	// URL is the address for [meridian.Options].
	URL string

	mu        sync.Mutex
	revision  int64
	documents map[string]document
	secrets   map[string]string
	flags     map[string]any
	status    int
	code      string
	instances map[string]json.RawMessage
	keys      keyStore
	// changed is closed after each change.
	changed chan struct{}
}

type document struct {
	content  string
	revision int64
}

// NewServer starts a server that ends with the test.
func NewServer(t testing.TB) *Server {
	t.Helper()
	s := &Server{
		documents: map[string]document{},
		secrets:   map[string]string{},
		flags:     map[string]any{},
		instances: map[string]json.RawMessage{},
		changed:   make(chan struct{}),
		keys:      keyStore{revision: 1, leases: map[int64]int64{}},
	}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /v1/config/{application}/{document}", s.get)
	routes.HandleFunc("POST /v1/config/watch", s.watch)
	routes.HandleFunc("POST /v1/secrets/get", s.secret)
	routes.HandleFunc("POST /flags/{application}/ofrep/v1/evaluate/flags/{flag...}", s.flag)
	routes.HandleFunc("POST /flags/{application}/{environment}/ofrep/v1/evaluate/flags/{flag...}", s.flag)
	routes.HandleFunc("POST /flags/{application}/{environment}/ofrep/v1/track", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, map[string]int{"counted": 0})
	})
	routes.HandleFunc("POST /v1/applications/{application}/flag-usage", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, struct{}{}) })
	routes.HandleFunc("PUT /v1/applications/{application}/instances/{instance}", s.report)
	s.routeKeys(routes)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Meridian-Cluster", "0")
		if status, code := s.failure(); status != 0 {
			answerProblem(w, status, code)
			return
		}
		routes.ServeHTTP(w, r)
	}))
	s.URL = server.URL
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return s
}

// Client returns a client of the server that ends with the test.
func (s *Server) Client(t testing.TB) *meridian.Client {
	t.Helper()
	client, err := meridian.NewClient(meridian.Options{Endpoints: []string{s.URL}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func (s *Server) change(edit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revision++
	edit()
	s.wake()
}

// wake lets the streams look for changes. It needs the lock.
func (s *Server) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// SetDocument stores a document such as checkout/limits as JSON, for all environments.
func (s *Server) SetDocument(name, content string) {
	s.SetDocuments(map[string]string{name: content})
}

// SetDocuments stores several documents at one revision.
func (s *Server) SetDocuments(contents map[string]string) {
	s.change(func() {
		for name, content := range contents {
			s.documents[name] = document{content: content, revision: s.revision}
		}
	})
}

// RemoveDocument deletes a document.
func (s *Server) RemoveDocument(name string) { s.change(func() { delete(s.documents, name) }) }

// SetSecret stores a secret such as checkout/db/password.
func (s *Server) SetSecret(name, value string) { s.change(func() { s.secrets[name] = value }) }

// SetFlag sets the value of a flag for all applications and users.
func (s *Server) SetFlag(name string, value any) { s.change(func() { s.flags[name] = value }) }

// Fail answers all requests with an error from now on, and ends the open streams. Status 0 ends this.
func (s *Server) Fail(status int, code string) {
	s.change(func() { s.status, s.code = status, code })
}

// Report returns the last report of an instance for an application; nil if there is none.
func (s *Server) Report(application, instance string) json.RawMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.instances[application+"/"+instance]
}

func (s *Server) failure() (int, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status, s.code
}

func answerProblem(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	writeJSON(w, map[string]any{"code": code, "message": "a problem of the test", "status": status})
}

// writeJSON ignores errors: the client has ended the connection.
func writeJSON(w http.ResponseWriter, value any) { _ = json.NewEncoder(w).Encode(value) }

func (s *Server) get(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	found, exists := s.documents[r.PathValue("application")+"/"+r.PathValue("document")]
	revision := s.revision
	s.mu.Unlock()
	if !exists {
		answerProblem(w, http.StatusNotFound, "CONFIG_NOT_FOUND")
		return
	}
	w.Header().Set("Meridian-Revision", fmt.Sprint(found.revision))
	w.Header().Set("Meridian-Read-Revision", fmt.Sprint(revision))
	_, _ = fmt.Fprint(w, found.content)
}

type wanted struct {
	Application string `json:"application"`
	Document    string `json:"document"`
	Known       string `json:"known"`
}

// watch sends the documents that the client does not know, and later all changes.
func (s *Server) watch(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Documents []wanted `json:"documents"`
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		answerProblem(w, http.StatusBadRequest, "MALFORMED")
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	known := map[string]string{}
	for _, each := range request.Documents {
		known[each.Application+"/"+each.Document] = each.Known
	}
	for {
		s.mu.Lock()
		events, changed, hasFailed := s.events(request.Documents, known, r.Header.Get("Meridian-Flags") != ""), s.changed, s.status != 0
		s.mu.Unlock()
		if hasFailed {
			return
		}
		_, _ = fmt.Fprint(w, events)
		if flusher, canFlush := w.(http.Flusher); canFlush {
			flusher.Flush()
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

// events returns the text of a round. The caller holds the lock.
func (s *Server) events(documents []wanted, known map[string]string, hasFlags bool) string {
	var events strings.Builder
	write := func(name string, data map[string]any) {
		text, _ := json.Marshal(data)
		fmt.Fprintf(&events, "event: %s\ndata: %s\n\n", name, text)
	}
	for _, each := range documents {
		name := each.Application + "/" + each.Document
		found, exists := s.documents[name]
		code := "CONFIG_NOT_FOUND"
		if each.Application == "$secret" {
			found, exists = s.secretDocument(each.Document)
			code = "SECRET_NOT_FOUND"
		} else if each.Document == "flags" && hasFlags {
			found, exists = s.definitions(), true
		}
		id := "missing"
		if exists {
			id = fmt.Sprintf("%d-%08x", found.revision, crc32.ChecksumIEEE([]byte(found.content)))
		}
		if id == known[name] {
			continue
		}
		known[name] = id
		data := map[string]any{"application": each.Application, "document": each.Document}
		if exists {
			data["id"], data["content"], data["revision"], data["masked"] = id, json.RawMessage(found.content), found.revision, []string{}
			write("document", data)
		} else {
			data["problem"], data["message"], data["status"] = code, "it does not exist", http.StatusNotFound
			write("missing", data)
		}
	}
	write("revision", map[string]any{"read_revision": s.revision})
	return events.String()
}

// secretDocument returns a secret as a stream has it. The caller holds the lock.
func (s *Server) secretDocument(name string) (document, bool) {
	value, exists := s.secrets[name]
	content, _ := json.Marshal(map[string]any{"name": name, "value": []byte(value), "version": 1})
	return document{content: string(content), revision: s.revision}, exists
}

// definitions lets clients ask for every flag, so that the next evaluation after SetFlag has its value.
func (s *Server) definitions() document { return document{content: "{}", revision: 1} }

func (s *Server) secret(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Name string `json:"name"`
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		answerProblem(w, http.StatusBadRequest, "MALFORMED")
		return
	}
	s.mu.Lock()
	value, exists := s.secrets[request.Name]
	s.mu.Unlock()
	if !exists {
		answerProblem(w, http.StatusNotFound, "SECRET_NOT_FOUND")
		return
	}
	writeJSON(w, map[string]any{"name": request.Name, "value": []byte(value), "version": 1})
}

func (s *Server) allFlags(w http.ResponseWriter) {
	s.mu.Lock()
	answers := []any{}
	for name, value := range s.flags {
		answers = append(answers, map[string]any{"key": name, "value": value, "reason": "STATIC"})
	}
	s.mu.Unlock()
	writeJSON(w, map[string]any{"flags": answers})
}

func (s *Server) flag(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("flag")
	if name == "" {
		s.allFlags(w)
		return
	}

	s.mu.Lock()
	value, exists := s.flags[name]
	s.mu.Unlock()
	if !exists {
		w.WriteHeader(http.StatusNotFound)
		writeJSON(w, map[string]any{"key": name, "errorCode": "FLAG_NOT_FOUND"})
		return
	}
	writeJSON(w, map[string]any{"key": name, "value": value, "reason": "STATIC"})
}

func (s *Server) report(w http.ResponseWriter, r *http.Request) {
	var report struct {
		Documents []json.RawMessage `json:"documents"`
	}
	var body json.RawMessage
	if json.NewDecoder(r.Body).Decode(&body) != nil || json.Unmarshal(body, &report) != nil {
		answerProblem(w, http.StatusBadRequest, "MALFORMED")
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	name := r.PathValue("application") + "/" + r.PathValue("instance")
	if len(report.Documents) == 0 {
		delete(s.instances, name)
	} else {
		s.instances[name] = body
	}
	writeJSON(w, map[string]any{"interval_seconds": 60, "spread_ms": 1})
}
