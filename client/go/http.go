package meridian

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// FlagsURL returns the base URL of OFREP, the protocol of OpenFeature, for the flags of the application. Use it with [Client.HTTPClient].
func (c Config) FlagsURL() string {
	if query := c.flagsQuery(); query != "" {
		return "http://meridian" + queryPrefix + query + c.flagsPath()
	}
	return "http://meridian" + c.flagsPath()
}

// queryPrefix marks a first part of a path that [Client.HTTPClient] sends as the query, because a base URL cannot have one.
const queryPrefix = "/;"

// ofrepPath returns the path of an operation for the whole target.
func (c Config) ofrepPath(operation string) string {
	return strings.TrimSuffix(c.flagsPath()+"/ofrep/v1/"+operation+"?"+c.flagsQuery(), "?")
}

func (c Config) flagsQuery() string {
	query := url.Values{}
	for name, value := range map[string]string{"region": c.target.Region, "labels": c.target.labels()} {
		if value != "" {
			query.Set(name, value)
		}
	}
	return query.Encode()
}

func (c Config) flagsPath() string {
	environment := c.target.Environment
	path := "/flags/" + url.PathEscape(c.application)
	if environment != "" {
		path += "/" + url.PathEscape(environment)
	}
	return path
}

// Client returns the client of the configuration.
func (c Config) Client() *Client { return c.client }

// HTTPClient returns an HTTP client for all other paths of the API. It sends each request to the members of this client, with its
// credentials, whatever the host of the URL is. A request is repeated at another member if one fails, so it must not do anything twice.
func (c *Client) HTTPClient() *http.Client { return &http.Client{Transport: roundTripper{c.members}} }

func requestPath(address url.URL) string {
	rest, hasQuery := strings.CutPrefix(address.EscapedPath(), queryPrefix)
	if !hasQuery {
		return address.RequestURI()
	}
	query, path, _ := strings.Cut(rest, "/")
	return strings.TrimSuffix("/"+path+"?"+query+"&"+address.RawQuery, "&")
}

type roundTripper struct{ members *members }

func (r roundTripper) RoundTrip(call *http.Request) (*http.Response, error) {
	var body []byte
	if call.Body != nil {
		defer call.Body.Close()
		read, err := io.ReadAll(io.LimitReader(call.Body, bodyBytesMax))
		if err != nil {
			return nil, err
		}
		body = read
	}
	found, err := r.members.do(call.Context(), request{method: call.Method, path: requestPath(*call.URL), headers: call.Header, body: body, expects: "{"})
	if err != nil {
		problem := asError(err)
		if problem.Status == 0 {
			return nil, err
		}
		found = &answer{status: problem.Status, headers: http.Header{"Content-Type": {"application/json"}}, body: problem.body}
		if problem.retryAfter > 0 {
			found.headers.Set("Retry-After", fmt.Sprint(problem.retryAfter.Seconds()))
		}
	}
	return &http.Response{
		Status:        fmt.Sprintf("%d %s", found.status, http.StatusText(found.status)),
		StatusCode:    found.status,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        found.headers,
		Body:          io.NopCloser(bytes.NewReader(found.body)),
		ContentLength: int64(len(found.body)),
		Request:       call,
	}, nil
}
