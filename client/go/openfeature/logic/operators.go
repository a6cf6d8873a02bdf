package logic

import (
	"encoding/binary"
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/diegoholiveira/jsonlogic/v3"
	"github.com/twmb/murmur3"
	"golang.org/x/mod/semver"
)

const operatorPrefix = "meridian_"

// operators get their evaluated arguments. The engine turns a panic into an error, after which a member is asked.
var operators = map[string]func(arguments []any) any{
	"starts_with": texts(strings.HasPrefix),
	"ends_with":   texts(strings.HasSuffix),
	"sem_ver":     compareVersions,
	"fractional":  fractional,
	// The engine's own removes spaces at both ends, which would change the hash of a unit.
	"cat": concatenate,
}

var addOperators = sync.OnceFunc(func() {
	for name, operator := range operators {
		jsonlogic.AddOperator(operatorPrefix+name, func(values, _ any) any { return operator(values.([]any)) })
	}
})

func texts(holds func(text, part string) bool) func([]any) any {
	return func(arguments []any) any {
		text, isText := arguments[0].(string)
		return isText && holds(text, arguments[1].(string))
	}
}

func concatenate(arguments []any) any {
	var text strings.Builder
	for _, argument := range arguments {
		if number, isNumber := argument.(float64); isNumber {
			argument = strconv.FormatInt(int64(number), 10)
		}
		text.WriteString(argument.(string))
	}
	return text.String()
}

// longNumber may exceed the 64 bits that members have for a part of a version.
var longNumber = regexp.MustCompile(`\d{20}`)

func compareVersions(arguments []any) any {
	version, _ := arguments[0].(string)
	if len(version) >= 20 && longNumber.MatchString(version) {
		panic(errInexact)
	}
	if version = withPrefix(version); !semver.IsValid(version) {
		return false
	}
	bound := withPrefix(arguments[2].(string))
	order := semver.Compare(version, bound)
	switch arguments[1] {
	case "=":
		return order == 0
	case "!=":
		return order != 0
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	case ">=":
		return order >= 0
	case "^":
		return semver.Major(version) == semver.Major(bound)
	case "~":
		return semver.MajorMinor(version) == semver.MajorMinor(bound)
	}
	panic(errInexact)
}

func withPrefix(version string) string {
	if strings.HasPrefix(version, "v") || strings.HasPrefix(version, "V") {
		version = version[1:]
	}
	return "v" + version
}

// fractional is the algorithm `fractional-v3`: the MurmurHash3 of a text as CBOR selects one of the parts by their weights.
func fractional(arguments []any) any {
	weight := func(part any) uint64 { return uint64(part.([]any)[1].(float64)) }
	total := uint64(0)
	for _, part := range arguments[1:] {
		total += weight(part)
	}
	place := uint64(murmur3.Sum32(asCBOR(arguments[0].(string)))) * total >> 32
	for _, part := range arguments[1:] {
		if place < weight(part) {
			return part.([]any)[0]
		}
		place -= weight(part)
	}
	return nil
}

// asCBOR puts the length before a text.
func asCBOR(text string) []byte {
	const short, oneByte, twoBytes, fourBytes = 0x60, 0x78, 0x79, 0x7a
	encoded := make([]byte, 0, len(text)+5)
	switch length := len(text); {
	case length < oneByte-short:
		encoded = append(encoded, short+byte(length))
	case length <= math.MaxUint8:
		encoded = append(encoded, oneByte, byte(length))
	case length <= math.MaxUint16:
		encoded = binary.BigEndian.AppendUint16(append(encoded, twoBytes), uint16(length))
	default:
		encoded = binary.BigEndian.AppendUint32(append(encoded, fourBytes), uint32(length))
	}
	return append(encoded, text...)
}
