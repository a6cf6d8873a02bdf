package rules

import (
	"encoding/json"
	"testing"
)

// evaluate returns errInexact if a member has to be asked.
func evaluate(t *testing.T, logic string, attributes map[string]any) any {
	t.Helper()
	var expression any
	if err := json.Unmarshal([]byte(logic), &expression); err != nil {
		t.Fatal(err)
	}
	compiler := Compiler{Shared: map[string]any{"id": map[string]any{"var": "id"}, "cycle": map[string]any{"$ref": "cycle"}}}
	if root := compiler.compile(expression); root != nil {
		return root(attributes)
	}
	return errInexact
}

func TestOperatorsHaveTheResultsOfMembers(t *testing.T) {
	attributes := map[string]any{
		"id": int64(9_007_199_254_740_991), "list": []any{[]any{1}, "a"}, "text": "17", "yes": true,
		"a": map[string]any{"b": "nested", "c": []int{4}}, "a.b": "flat", "targetingKey": 42,
		"user": struct{ Roles map[string]struct{} }{map[string]struct{}{"qa": {}}},
	}
	for logic, expected := range map[string]any{
		`{"cat": ["seed", {"$ref": "id"}]}`:           "seed9007199254740991",
		`{"var": "targetingKey"}`:                     "42",
		`{"in": ["qa", {"var": "user.Roles"}]}`:       true,
		`{"var": "a.b"}`:                              "flat",
		`{"var": "a.c.0"}`:                            4.0,
		`{"var": "a.c.1"}`:                            nil,
		`{"<": [{"var": "text"}, 18]}`:                false,
		`{"<=": [1, {"var": "a.c.0"}, 3]}`:            false,
		`{"===": [{"var": "yes"}, 1]}`:                false,
		`{"===": [{"var": "list"}, {"var": "list"}]}`: false,
		`{"in": ["a", {"var": "list"}]}`:              true,
		`{"in": [{"var": "list"}, ["a"]]}`:            false,
		`{"if": [{"!!": [{"var": "a"}]}, "on"]}`:      "on",
	} {
		if found := evaluate(t, logic, attributes); found != expected {
			t.Errorf("%s: %v", logic, found)
		}
	}
}

func TestWhatCouldDifferIsLeftToMembers(t *testing.T) {
	attributes := map[string]any{"function": t.Name}
	for _, logic := range []string{
		`{"passes": ["a", {"some": {"matches": "a+"}}]}`, `{"var": "function.a"}`, `{"==": [1, "1"]}`,
		`{"$ref": "cycle"}`, `{"$ref": "missing"}`, `{"fractional": ["a"]}`, `{"sem_ver": ["1", "^", "1"]}`, `{"if": []}`, `{}`,
	} {
		if found := evaluate(t, logic, attributes); !hasFailed(found) {
			t.Errorf("%s: %v", logic, found)
		}
	}
}

func TestTextsHaveTheHashesOfMembers(t *testing.T) {
	for text, expected := range map[string]uint32{"": 661_569_231, "a": 923_832_745, "hello": 4_281_677_218} {
		if found := hash(text); found != expected {
			t.Errorf("%q: %d", text, found)
		}
	}
}

func TestVersionsAreOrdered(t *testing.T) {
	var before version
	for _, text := range []string{"1", "1.9.0", "v1.10", "2.0.0-2", "2.0.0-10", "2.0.0-a", "2.0.0-a.1+x", "2.0.0+001"} {
		found, isValid := parseVersion(text)
		if !isValid || before.compare(found) != -1 || found.compare(before) != 1 {
			t.Errorf("%s is not after %v", text, before)
		}
		before = found
	}
	for _, text := range []string{"", "v", "2.0.0.0", "01.2", "1.2-rc1", "-1", "1.", "1e3", "1.0.0-", "1.0.0-01", "1.0.0+", "1.0.0-aéa"} {
		if _, isValid := parseVersion(text); isValid {
			t.Errorf("%q is valid", text)
		}
	}
}
