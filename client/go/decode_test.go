package meridian

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestDecodeFindsWhatWouldBeLost(t *testing.T) {
	type base struct {
		Name string `json:"name"`
	}
	type value struct {
		base
		Ratio    float64             `json:"ratio,omitempty"`
		Large    int64               `json:"large,omitempty"`
		Exact    json.Number         `json:"exact,omitempty"`
		Any      any                 `json:"any"`
		Pool     *struct{ Size int } `json:"pool"`
		Weights  map[string]float64  `json:"weights"`
		Items    []base              `json:"items"`
		Start    time.Time           `json:"start,omitzero"`
		private  int
		Excluded int `json:"-"`
	}
	for document, path := range map[string]string{
		`{"name": "a", "ratio": 1.10, "large": 9007199254740993, "exact": 9007199254740993}`: "",
		`{"name": "a", "ratio": 9007199254740993}`:                                           "/ratio",
		`{"name": "a", "any": {"n": [9007199254740993]}}`:                                    "/any/n/0",
		`{"name": "a", "weights": {"a/b": 9007199254740993}}`:                                "/weights/a~1b",
		`{"name": "a", "pool": {}}`:                                                          "/pool/Size",
		`{"name": "a", "items": [{"name": "b"}, {}]}`:                                        "/items/1/name",
		`{"large": 1}`:                "/name",
		`{"name": "a", "large": 1.5}`: "/large",
		`{"name": "a", "start": "2026-01-02T03:04:05Z", "ratio": -0.0, "large": 12}`: "",
	} {
		found, err := decode[value]([]byte(document))
		if path == "" {
			if err != nil {
				t.Errorf("%s: %v", document, err)
			}
			continue
		}
		if err == nil || asInvalid(err).Path != path {
			t.Errorf("%s: %v %v, expected %s", document, found, err, path)
		}
	}
	if _, err := decode[map[string]any]([]byte(`[1]`)); err == nil {
		t.Error("a list is not an object")
	}
}

func TestInstanceNames(t *testing.T) {
	for text, name := range map[string]string{"web-1": "web-1", "-Ann's host": "Ann-s-host", "-": "", "é": ""} {
		if found := instanceName(text); found != name {
			t.Errorf("%q: %q", text, found)
		}
	}
}

func TestDurationsHaveAUnitAndListsNoNull(t *testing.T) {
	type value struct {
		Timeout time.Duration            `json:"timeout"`
		Pauses  []*time.Duration         `json:"pauses"`
		ByName  map[string]time.Duration `json:"by_name"`
		Ports   []int                    `json:"ports"`
	}
	found, err := decode[value]([]byte(`{"timeout": "1m30s", "pauses": [null, 5000000000], "by_name": {"a": "2ms"}}`))
	if err != nil || found.Timeout != 90*time.Second || *found.Pauses[1] != 5*time.Second || found.ByName["a"] != 2*time.Millisecond {
		t.Errorf("%+v %v", found, err)
	}
	for document, path := range map[string]string{
		`{"timeout": 5}`:                          "/timeout",
		`{"timeout": null}`:                       "/timeout",
		`{"timeout": 0, "pauses": ["soon"]}`:      "/pauses/0",
		`{"timeout": "1s", "ports": [1, null]}`:   "/ports/1",
		`{"timeout": "1s", "by_name": {"a": 30}}`: "/by_name/a",
	} {
		if _, err := decode[value]([]byte(document)); err == nil || asInvalid(err).Path != path {
			t.Errorf("%s: %v, expected %s", document, err, path)
		}
	}
}

func TestAPrintedStatusHasNoValue(t *testing.T) {
	_, err := decode[struct{ Start time.Time }]([]byte(`{"Start": "s3cret"}`))
	var invalid *InvalidDocument
	if !errors.As(err, &invalid) {
		t.Fatal(err)
	}
	status := Status{Rejected: &Rejected{Reason: invalid.Reason, why: invalid}}
	encoded, err := json.Marshal(status)
	if text := fmt.Sprintf("%s %+v", encoded, status.Rejected); err != nil || strings.Contains(text, "s3cret") {
		t.Error(text, err)
	}
}
