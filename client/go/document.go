package meridian

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// Get reads the document once, as a value of type T. The answer includes all changes that were acknowledged before.
func Get[T any](ctx context.Context, document Document) (*T, error) {
	found, _, err := document.fetch(ctx, false)
	if err != nil {
		return nil, err
	}
	value, err := decode[T](found.body)
	if err != nil {
		return nil, rejection(document, err)
	}
	return value, nil
}

// path returns the path and the parameters of the document.
func (d Document) path() string {
	target := d.config.target
	query := url.Values{}
	for name, value := range map[string]string{"environment": target.Environment, "region": target.Region, "labels": target.labels()} {
		if value != "" {
			query.Set(name, value)
		}
	}
	path := "/v1/config/" + url.PathEscape(d.config.application) + "/" + url.PathEscape(d.name)
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

func (t Target) labels() string {
	var labels []string
	for _, name := range t.sortedLabels() {
		labels = append(labels, name+"="+t.Labels[name])
	}
	return strings.Join(labels, ",")
}

// fetch reads the committed document.
func (d Document) fetch(ctx context.Context, allowsStale bool) (*content, source, error) {
	found, err := d.config.client.members.do(ctx, request{method: http.MethodGet, path: d.path(), allowsStale: allowsStale})
	if err != nil {
		return nil, source{}, err
	}
	number := func(name string) int64 {
		value, _ := strconv.ParseInt(found.headers.Get(name), 10, 64)
		return value
	}
	result := &content{
		body:         compact(found.body),
		revision:     number("Meridian-Revision"),
		readRevision: number("Meridian-Read-Revision"),
		sha256:       found.headers.Get("Meridian-Sha256"),
		masked:       number("Meridian-Masked") > 0,
	}
	if binary := found.headers.Get("Meridian-Binary"); binary != "" && json.Unmarshal([]byte(binary), &result.binary) != nil {
		result.binary = nil
	}
	from := source{Source: found.headers.Get("Meridian-Source")}
	if isFromCutOffMember(found.headers) {
		from.Code = codeCutOff
	}
	return result, from, nil
}
