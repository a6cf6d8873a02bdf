package rules

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// variable is the operator `var`.
func (c *Compiler) variable(path string) node {
	switch {
	case path == "$flagd.timestamp":
		return func(map[string]any) any { return float64(time.Now().Unix()) }
	case path == "" || strings.HasPrefix(path, "$flagd"):
		return nil
	case path == TargetingKey:
		return func(attributes map[string]any) any { return keyText(keyAsJSON(attributes[path])) }
	}
	return c.finder(path)
}

// finder follows dots into objects and lists, unless an attribute has the whole path as its name.
func (c *Compiler) finder(path string) node {
	if path == TargetingKey {
		return func(attributes map[string]any) any { return keyAsJSON(attributes[path]) }
	}

	steps := strings.Split(path, ".")
	return func(attributes map[string]any) any {
		value, exists := attributes[path]
		if !exists && len(steps) > 1 {
			if value = c.descend(path, attributes[steps[0]], steps[1:]); hasFailed(value) {
				return value
			}
		}

		value = asJSON(value, 0)
		if number, isNumber := value.(float64); isNumber && math.Abs(number) > wholeMax {
			c.warn(path, "an integer above 2^53 is rounded and identifies nobody; pass an id as text")
		}
		return value
	}
}

func (c *Compiler) descend(path string, value any, steps []string) any {
	isConverted := false
	for _, step := range steps {
		if _, isObject := value.(map[string]any); !isObject && !isConverted {
			value, isConverted = asJSON(value, 0), true
		}

		switch holder := value.(type) {
		case []any:
			value = element(holder, step)
		case map[string]any:
			if value = holder[step]; value == nil && isConverted && hasOtherSpelling(holder, step) {
				c.warn(path, "a field has this name in another case; give it a `json` tag")
			}
		case error:
			return value
		default:
			return nil
		}
	}
	return value
}

func hasOtherSpelling(members map[string]any, wanted string) bool {
	for name := range members {
		if name != wanted && strings.EqualFold(name, wanted) {
			return true
		}
	}
	return false
}

func (c *Compiler) warn(path, problem string) {
	if c.Warn != nil {
		c.Warn(path, problem)
	}
}

func element(items []any, step string) any {
	if at, err := strconv.ParseUint(strings.TrimPrefix(step, "+"), 10, 31); err == nil && int(at) < len(items) {
		return items[at]
	}
	return nil
}
