package rules

import (
	"cmp"
	"encoding/json"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	// TargetingKey is the attribute that identifies the user.
	TargetingKey = "targetingKey"
	// wholeMax is the largest integer that members do not round.
	wholeMax = 1<<53 - 1
	depthMax = 32
)

// Context returns a copy of the attributes for a member, with the values that rules see. It returns false if one has no form in JSON.
func Context(attributes map[string]any) (map[string]any, bool) {
	converted, isValid := asJSON(attributes, 0).(map[string]any)
	if key, exists := attributes[TargetingKey]; exists && isValid {
		converted[TargetingKey] = keyAsJSON(key)
	}
	return converted, isValid
}

// HasKey reports whether the attributes identify a user.
func HasKey(attributes map[string]any) bool {
	key, isText := attributes[TargetingKey].(string)
	if !isText {
		key, _ = keyText(keyAsJSON(attributes[TargetingKey])).(string)
	}
	return key != ""
}

// keyAsJSON converts an integer that would be rounded to its text.
func keyAsJSON(key any) any {
	value := asJSON(key, 0)
	if number, isNumber := value.(float64); !isNumber || math.Abs(number) <= wholeMax || reflect.ValueOf(key).CanFloat() {
		return value
	}
	if text, err := json.Marshal(key); err == nil && !strings.ContainsAny(string(text), ".eE") {
		return strings.Trim(string(text), `"`)
	}
	return value
}

// keyText converts a whole number to its text, and keeps other JSON values.
func keyText(key any) any {
	if number, isNumber := key.(float64); isNumber && number == math.Trunc(number) && math.Abs(number) <= wholeMax {
		return strconv.FormatInt(int64(number), 10)
	}
	return key
}

// asJSON returns a value as a member gets it, or errInexact: times and UUIDs are texts, structs are objects, and sets are lists.
func asJSON(value any, depth int) any {
	switch typed := value.(type) {
	case nil, bool:
		return value
	case int:
		return float64(typed)
	case int64:
		return float64(typed)
	case float64:
		if math.IsNaN(typed) || math.IsInf(typed, 0) {
			return nil
		}
		return value
	case string:
		if utf8.ValidString(typed) {
			return value
		}
	}
	return compositeAsJSON(value, depth+1)
}

func compositeAsJSON(value any, depth int) any {
	reflected := reflect.ValueOf(value)
	if depth > depthMax {
		return errInexact
	} else if kind := reflected.Kind(); (kind == reflect.Pointer || kind == reflect.Slice) && reflected.IsNil() {
		return nil
	}

	switch typed := value.(type) {
	case time.Time:
		return typed.Format(time.RFC3339Nano)
	case []string:
		return listAsJSON(typed, depth)
	case []any:
		return listAsJSON(typed, depth)
	case map[string]any:
		members := make(map[string]any, len(typed))
		for name, member := range typed {
			if members[name] = asJSON(member, depth); hasFailed(members[name]) {
				return errInexact
			}
		}
		return members

	// The JSON of these numbers is a text. The interface is that of big.Rat and the usual packages for decimals.
	case *big.Float:
		number, _ := typed.Float64()
		return asJSON(number, depth)
	case interface{ Float64() (float64, bool) }:
		number, _ := typed.Float64()
		return asJSON(number, depth)
	}

	if reflected.Kind() == reflect.Map && reflected.Type().Elem().Size() == 0 {
		elements := make([]any, 0, reflected.Len())
		for element := range reflected.Seq() {
			elements = append(elements, element.Interface())
		}
		return sortedList(elements, depth)
	}

	var converted any
	if text, err := json.Marshal(value); err != nil || json.Unmarshal(text, &converted) != nil {
		return errInexact
	}
	if members, isObject := converted.(map[string]any); isObject {
		convertFields(reflected, members, depth)
	}
	return converted
}

// convertFields corrects the sets and decimals in the JSON of a struct.
func convertFields(value reflect.Value, members map[string]any, depth int) {
	_, hasOwnForm := value.Interface().(json.Marshaler)
	if value = reflect.Indirect(value); hasOwnForm || value.Kind() != reflect.Struct {
		return
	}

	for at := range value.NumField() {
		field := value.Type().Field(at)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		name, kind := cmp.Or(name, field.Name), reflect.Indirect(value.Field(at)).Kind()
		if members[name] != nil && field.IsExported() && (kind == reflect.Map || kind == reflect.Struct) {
			if converted := asJSON(value.Field(at).Interface(), depth); !hasFailed(converted) {
				members[name] = converted
			}
		}
	}
}

func listAsJSON[T any](elements []T, depth int) any {
	list := make([]any, len(elements))
	for at, element := range elements {
		if list[at] = asJSON(element, depth); hasFailed(list[at]) {
			return errInexact
		}
	}
	return list
}

// sortedList gives equal sets the same JSON, by which last results are found.
func sortedList(elements []any, depth int) any {
	converted := listAsJSON(elements, depth)
	list, _ := converted.([]any)
	slices.SortFunc(list, func(one, other any) int { return cmp.Or(compareAs[string](one, other), compareAs[float64](one, other)) })
	return converted
}

func compareAs[T cmp.Ordered](one, other any) int {
	left, _ := one.(T)
	right, _ := other.(T)
	return cmp.Compare(left, right)
}
