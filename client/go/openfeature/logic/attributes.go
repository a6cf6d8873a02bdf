package logic

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const timePath = "$flagd.timestamp"

// attribute returns the value at a path, in a form that the engine cannot take for something else.
func attribute(attributes map[string]any, path string) (any, error) {
	if path == timePath {
		return float64(time.Now().Unix()), nil
	}
	value, err := find(attributes, path)
	if _, isText := value.(string); err != nil || isText || value == nil {
		return value, err
	}
	if path == "targetingKey" {
		// The rules expect a text.
		return nil, errInexact
	}
	switch value := value.(type) {
	case []any:
		// Rules can only search a list for a text. The engine would take inner lists for ranges.
		return slices.DeleteFunc(slices.Clone(value), func(element any) bool {
			_, isText := element.(string)
			return !isText
		}), nil
	case map[string]any:
		// The engine could take it for logic.
		return []any{}, nil
	}
	return value, nil
}

// find follows dots into objects and lists, unless an attribute has the whole path as its name.
func find(attributes map[string]any, path string) (any, error) {
	if value, exists := attributes[path]; exists || !strings.Contains(path, ".") {
		return asJSON(value)
	}
	steps := strings.Split(path, ".")
	// The rules ask for the first element to find out whether they have a list.
	if list, isProbe := strings.CutSuffix(path, ".0"); isProbe && len(steps) > 2 && attributes[list] != nil {
		return nil, errInexact
	}
	value, err := asJSON(attributes[steps[0]])
	for _, step := range steps[1:] {
		items, _ := value.([]any)
		if at, notNumber := strconv.Atoi(step); notNumber == nil && at >= 0 && at < len(items) {
			if value = items[at]; value == nil {
				return nil, errInexact
			}
			continue
		}
		members, _ := value.(map[string]any)
		value = members[step]
	}
	return value, err
}

// asJSON returns a value as a member would get it: times and UUIDs are texts, and structs are objects.
func asJSON(value any) (converted any, err error) {
	switch typed := value.(type) {
	case nil, bool:
		return value, nil
	case int:
		return float64(typed), nil
	case int64:
		return float64(typed), nil
	case float64:
		if !math.IsNaN(typed) && !math.IsInf(typed, 0) {
			return value, nil
		}
	case string:
		if utf8.ValidString(typed) {
			return value, nil
		}
	}
	text, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(text, &converted)
	}
	return converted, err
}
