package rules

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// test examines one JSON value.
type test func(value any) bool

// passes is the operator for an attribute with a test in the syntax of conditions.
func (c *Compiler) passes(path string, tests any) node {
	holds := compileTests(tests)
	if holds == nil {
		return nil
	}
	return unary(c.finder(path), func(value any) any {
		return value != nil && (holds(value) || path == TargetingKey && holds(keyText(value)))
	})
}

// compileTests returns nil if one of the tests is unknown.
func compileTests(tests any) test {
	named, _ := tests.(map[string]any)
	var each []test
	for name, argument := range named {
		each = append(each, compileTest(name, argument))
	}
	return allOf(each)
}

func allOf(tests []test) test {
	if len(tests) == 0 || slices.ContainsFunc(tests, func(one test) bool { return one == nil }) {
		return nil
	}
	return func(value any) bool {
		return !slices.ContainsFunc(tests, func(holds test) bool { return !holds(value) })
	}
}

// testOperators has the tests that JSON logic has as well.
var testOperators = map[string]string{
	"equals": "===", "<": "<", "<=": "<=", ">": ">", ">=": ">=", "startsWith": "starts_with", "endsWith": "ends_with",
}

func compileTest(name string, argument any) test {
	if operator := binaryOperators[testOperators[name]]; operator != nil {
		return func(value any) bool { return operator(value, argument) == true }
	}

	switch name {
	case "exists":
		return func(value any) bool { return argument == (value != nil) }
	case "in":
		values, _ := argument.([]any)
		return asTest(isOneOf(values))
	case "contains":
		return func(value any) bool { return contains(argument, value) == true }
	case "version":
		return versionRange(argument)
	case "earlierThan", "laterThan":
		bound, _ := unixMillis(argument)
		return func(value any) bool {
			found, isTime := unixMillis(value)
			return isTime && found != bound && (found > bound) == (name == "laterThan")
		}
	}

	switch inner := compileTests(argument); {
	case name == "some" && inner != nil:
		return someElement(inner)
	case name == "asNumber" && inner != nil:
		return func(value any) bool {
			number, isNumber := asNumber(value)
			return isNumber && inner(number)
		}
	}
	return nil
}

func asTest(operator func(any) any) test {
	if operator == nil {
		return nil
	}
	return func(value any) bool { return operator(value) == true }
}

func versionRange(argument any) test {
	text, _ := argument.(string)
	var bounds []test
	for word := range strings.FieldsSeq(text) {
		bound := strings.TrimLeft(word, "<=>")
		bounds = append(bounds, asTest(versionTest(strings.TrimSuffix(word, bound), bound)))
	}
	return allOf(bounds)
}

func someElement(inner test) test {
	return func(value any) bool {
		list, isList := value.([]any)
		if !isList {
			return inner(value)
		}
		return slices.ContainsFunc(list, func(element any) bool {
			_, isNested := element.([]any)
			return !isNested && inner(element)
		})
	}
}

func asNumber(value any) (float64, bool) {
	if number, isNumber := value.(float64); isNumber {
		return number, true
	}

	// ParseFloat also accepts hexadecimal numbers, underscores and infinity.
	text, _ := value.(string)
	text = strings.TrimSpace(text)
	number, err := strconv.ParseFloat(text, 64)
	return number, err == nil && strings.Trim(text, "0123456789+-.eE") == ""
}

// timeSpellings replaces the characters of RFC 3339 that members accept, and Go does not.
var timeSpellings = strings.NewReplacer("t", "T", " ", "T", "z", "Z", "\u2212", "-")

// unixMillis reads a time: a text of RFC 3339, or milliseconds since 1970.
func unixMillis(value any) (float64, bool) {
	if number, isNumber := value.(float64); isNumber {
		return number, true
	}
	text, _ := value.(string)
	if strings.ContainsAny(text, "t z\u2212") {
		text = timeSpellings.Replace(text)
	}

	// Unlike members, Go accepts an hour with one digit, a decimal comma, and offsets up to 24:60.
	const hourEnd, secondStart, secondEnd = len("2006-01-02T15"), len("2006-01-02T15:04:"), len("2006-01-02T15:04:05")
	if len(text) <= secondEnd || text[hourEnd] != ':' || text[secondEnd] == ',' {
		return 0, false
	}
	if offset := text[len(text)-len("07:00"):]; !strings.HasSuffix(offset, "Z") && (offset[:2] > "23" || offset[3:] > "59") {
		return 0, false
	}

	var leap time.Duration
	if text[secondStart:secondEnd] == "60" {
		text, leap = text[:secondStart]+"59"+text[secondEnd:], time.Second
	}
	found, err := time.Parse(time.RFC3339, text)
	found = found.Add(leap).UTC()
	return float64(found.UnixMilli()), err == nil && found.Year() >= 0 && found.Year() <= 9999
}
