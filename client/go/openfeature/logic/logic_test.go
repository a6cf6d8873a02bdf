package logic

import (
	"encoding/json"
	"testing"
	"time"
)

func TestAttributesAreThoseThatAMemberWouldGet(t *testing.T) {
	var targeting any
	if err := json.Unmarshal([]byte(`{"if": [
		{"starts_with": [{"var": "account.since"}, "2026-"]}, "new",
		{"in": ["beta", {"var": "groups"}]}, "beta",
		{"===": [{"var": "age"}, 18]}, "young", null]}`), &targeting); err != nil {
		t.Fatal(err)
	}
	rules, err := Evaluator(targeting, nil)
	if err != nil {
		t.Fatal(err)
	}
	type account struct {
		Since time.Time `json:"since"`
	}
	for expected, attributes := range map[string]map[string]any{
		"new":   {"account": account{time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)}},
		"beta":  {"groups": []string{"staff", "beta"}},
		"young": {"age": uint8(18), "groups": [][]string{{"a", "z"}}},
		"":      {"age": "18"},
	} {
		if found, err := rules(attributes); found != expected || err != nil {
			t.Errorf("%v: %q %v", attributes, found, err)
		}
	}
}
