package rules

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

var binaryOperators = map[string]func(left, right any) any{
	"===":         func(left, right any) any { return isScalar(left) && left == right },
	"!==":         func(left, right any) any { return !isScalar(left) || left != right },
	"<":           both(func(left, right float64) any { return left < right }),
	"<=":          both(func(left, right float64) any { return left <= right }),
	">":           both(func(left, right float64) any { return left > right }),
	">=":          both(func(left, right float64) any { return left >= right }),
	"%":           both(func(left, right float64) any { return math.Mod(left, right) }),
	"starts_with": both(func(text, part string) any { return strings.HasPrefix(text, part) }),
	"ends_with":   both(func(text, part string) any { return strings.HasSuffix(text, part) }),
	"in":          contains,
}

// both returns an operator that is false for other types, like a condition of a member.
func both[T any](operator func(left, right T) any) func(left, right any) any {
	return func(left, right any) any {
		first, isFirst := left.(T)
		second, isSecond := right.(T)
		if !isFirst || !isSecond {
			return false
		}
		return operator(first, second)
	}
}

// isScalar reports whether a value can be compared without a panic.
func isScalar(value any) bool {
	switch value.(type) {
	case nil, bool, float64, string:
		return true
	}
	return false
}

func isTruthy(value any) bool {
	if holds, isBool := value.(bool); isBool {
		return holds
	}
	list, isList := value.([]any)
	return value != nil && value != "" && value != 0.0 && (!isList || len(list) > 0)
}

func hasFailed(value any) bool { return value == any(errInexact) }

// unary returns nil if one of its arguments is nil.
func unary(argument node, operator func(any) any) node {
	if argument == nil || operator == nil {
		return nil
	}
	return func(attributes map[string]any) any {
		value := argument(attributes)
		if hasFailed(value) {
			return value
		}
		return operator(value)
	}
}

func binary(first, second node, operator func(left, right any) any) node {
	return func(attributes map[string]any) any {
		left, right := first(attributes), second(attributes)
		if hasFailed(left) || hasFailed(right) {
			return errInexact
		}
		return operator(left, right)
	}
}

// choose has conditions and results in turn, and optionally a last result.
func choose(nodes []node) node {
	return func(attributes map[string]any) any {
		rest := nodes
		for ; len(rest) > 1; rest = rest[2:] {
			if holds := rest[0](attributes); hasFailed(holds) {
				return holds
			} else if isTruthy(holds) {
				return rest[1](attributes)
			}
		}
		if len(rest) == 0 {
			return nil
		}
		return rest[0](attributes)
	}
}

func firstThatIs(wanted bool, nodes []node) node {
	return func(attributes map[string]any) (value any) {
		for _, each := range nodes {
			if value = each(attributes); hasFailed(value) || isTruthy(value) == wanted {
				break
			}
		}
		return value
	}
}

func concatenate(nodes []node) node {
	return func(attributes map[string]any) any {
		text := make([]byte, 0, 128)
		for _, each := range nodes {
			value := each(attributes)
			if part, isText := value.(string); isText {
				text = append(text, part...)
			} else if number, isNumber := value.(float64); isNumber && number == float64(int64(number)) {
				text = strconv.AppendInt(text, int64(number), 10)
			} else {
				return errInexact
			}
		}
		return string(text)
	}
}

// contains searches a text or a list for a text.
func contains(wanted, within any) any {
	part, isText := wanted.(string)
	if !isText {
		return errInexact
	}
	if text, isText := within.(string); isText {
		return strings.Contains(text, part)
	}
	list, _ := within.([]any)
	return slices.Contains(list, wanted)
}

// isOneOf uses a set, because segments have thousands of keys.
func isOneOf(values []any) func(any) any {
	set := make(map[any]bool, len(values))
	for _, value := range values {
		if !isScalar(value) {
			return nil
		}
		set[value] = true
	}
	return func(value any) any { return isScalar(value) && set[value] }
}
