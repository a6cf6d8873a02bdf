package rules

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// variable is the operator `var`.
func variable(path string) node {
	switch {
	case path == "$flagd.timestamp":
		return func(map[string]any) any { return float64(time.Now().Unix()) }
	case path == "" || strings.HasPrefix(path, "$flagd"):
		return nil
	case path == "targetingKey":
		return unary(finder(path), func(value any) any {
			// The rules expect a text.
			if _, isText := value.(string); !isText && value != nil {
				return errInexact
			}
			return value
		})
	case strings.HasSuffix(path, ".0"):
		// The rules ask for the first element to find out whether they have a list, which fails if that element is null.
		return binary(finder(path), finder(strings.TrimSuffix(path, ".0")), func(first, whole any) any {
			if list, _ := whole.([]any); first == nil && len(list) > 0 {
				return errInexact
			}
			return first
		})
	}
	return finder(path)
}

// finder follows dots into objects and lists, unless an attribute has the whole path as its name.
func finder(path string) node {
	steps := strings.Split(path, ".")
	return func(attributes map[string]any) any {
		if value, exists := attributes[path]; exists || len(steps) == 1 {
			return asJSON(value)
		}
		value := attributes[steps[0]]
		for _, step := range steps[1:] {
			members, isObject := value.(map[string]any)
			if !isObject {
				value = asJSON(value)
				members, _ = value.(map[string]any)
			}
			if items, isList := value.([]any); isList {
				value = element(items, step)
			} else if !hasFailed(value) {
				value = members[step]
			} else {
				return value
			}
		}
		return asJSON(value)
	}
}

func element(items []any, step string) any {
	if at, err := strconv.ParseUint(strings.TrimPrefix(step, "+"), 10, 31); err == nil && int(at) < len(items) {
		return items[at]
	}
	return nil
}

// asJSON returns a value as a member would get it: times and UUIDs are texts, and structs are objects.
func asJSON(value any) any {
	switch typed := value.(type) {
	case nil, bool:
		return value
	case int:
		return float64(typed)
	case int64:
		return float64(typed)
	case float64:
		if !math.IsNaN(typed) && !math.IsInf(typed, 0) {
			return value
		}
	case string:
		if utf8.ValidString(typed) {
			return value
		}
	}
	var converted any
	if text, err := json.Marshal(value); err != nil || json.Unmarshal(text, &converted) != nil {
		return errInexact
	}
	return converted
}
