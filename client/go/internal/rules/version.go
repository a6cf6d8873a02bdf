package rules

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// version is a semantic version as the operator `sem_ver` reads it: v1.2 is 1.2.0, and build metadata has no effect.
type version struct {
	numbers [3]uint64
	// preRelease is empty for a release.
	preRelease []string
}

// relations has the results of a comparison for which each relation holds.
var relations = map[string][]int{"<": {-1}, "<=": {-1, 0}, "=": {0}, ">=": {0, 1}, ">": {1}}

// versionTest is false for everything but a valid version.
func versionTest(relation, bound any) func(any) any {
	symbol, _ := relation.(string)
	orders := relations[symbol]
	other, isValid := parseVersion(bound)
	if orders == nil || !isValid {
		return nil
	}
	return func(value any) any {
		found, isValid := parseVersion(value)
		return isValid && slices.Contains(orders, found.compare(other))
	}
}

func parseVersion(value any) (found version, isValid bool) {
	text, _ := value.(string)
	if text == "" {
		return found, false
	}
	if text[0] == 'v' || text[0] == 'V' {
		text = text[1:]
	}
	text, build, hasBuild := strings.Cut(text, "+")
	text, preRelease, hasPreRelease := strings.Cut(text, "-")
	count := 0
	for part := range strings.SplitSeq(text, ".") {
		number, err := strconv.ParseUint(part, 10, 64)
		if err != nil || hasLeadingZero(part) || count == len(found.numbers) {
			return found, false
		}
		found.numbers[count] = number
		count++
	}
	if !hasBuild && !hasPreRelease {
		return found, true
	}
	if hasPreRelease {
		found.preRelease = strings.Split(preRelease, ".")
	}
	isInvalid := count < len(found.numbers) || hasBuild && slices.ContainsFunc(strings.Split(build, "."), isNoIdentifier) ||
		slices.ContainsFunc(found.preRelease, isNoIdentifier) || slices.ContainsFunc(found.preRelease, hasLeadingZero)
	return found, !isInvalid
}

func isNoIdentifier(text string) bool {
	return text == "" || strings.Trim(text, "-0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") != ""
}

func isNumber(text string) bool { return strings.Trim(text, "0123456789") == "" }

func hasLeadingZero(text string) bool { return len(text) > 1 && text[0] == '0' && isNumber(text) }

func (v version) compare(other version) int {
	if order := slices.Compare(v.numbers[:], other.numbers[:]); order != 0 {
		return order
	}
	if len(v.preRelease) == 0 || len(other.preRelease) == 0 {
		// A release comes after its pre-releases.
		return cmp.Compare(len(other.preRelease), len(v.preRelease))
	}
	return slices.CompareFunc(v.preRelease, other.preRelease, compareIdentifiers)
}

// compareIdentifiers puts numbers before texts.
func compareIdentifiers(one, other string) int {
	switch {
	case isNumber(one) && isNumber(other):
		return cmp.Or(cmp.Compare(len(one), len(other)), strings.Compare(one, other))
	case isNumber(one):
		return -1
	case isNumber(other):
		return 1
	}
	return strings.Compare(one, other)
}
