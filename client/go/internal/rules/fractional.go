package rules

import (
	encoding "encoding/binary"
	"math"
	"math/bits"
)

// fractional is the algorithm `fractional-v3`: the MurmurHash3 of a text as CBOR selects one of the parts by their weights. Each part is
// a list of a result and its weight.
func fractional(parts []any) func(any) any {
	results, ends, total := make([]any, len(parts)), make([]uint64, len(parts)), uint64(0)
	for at, part := range parts {
		pair, _ := part.([]any)
		if len(pair) != 2 || !isScalar(pair[0]) {
			return nil
		}
		weight, isNumber := pair[1].(float64)
		if !isNumber || weight < 0 || weight > math.MaxInt32 {
			return nil
		}
		total += uint64(weight)
		results[at], ends[at] = pair[0], total
	}
	if total == 0 || total > math.MaxInt32 {
		return nil
	}
	return func(unit any) any {
		text, isText := unit.(string)
		if !isText {
			return errInexact
		}
		place, at := uint64(hash(text))*total>>32, 0
		for place >= ends[at] {
			at++
		}
		return results[at]
	}
}

// hash puts the length before a text, as CBOR does (RFC 8949).
func hash(text string) uint32 {
	const short, oneByte, twoBytes, fourBytes = 0x60, 0x78, 0x79, 0x7a
	encoded := make([]byte, 0, 128)
	switch length := len(text); {
	case length < oneByte-short:
		encoded = append(encoded, short+byte(length))
	case length <= math.MaxUint8:
		encoded = append(encoded, oneByte, byte(length))
	case length <= math.MaxUint16:
		encoded = encoding.BigEndian.AppendUint16(append(encoded, twoBytes), uint16(length))
	default:
		encoded = encoding.BigEndian.AppendUint32(append(encoded, fourBytes), uint32(length))
	}
	return murmur3(append(encoded, text...))
}

// murmur3 is the variant x86_32 with seed 0.
func murmur3(bytes []byte) (sum uint32) {
	scrambled := func(word uint32) uint32 { return bits.RotateLeft32(word*0xcc9e2d51, 15) * 0x1b873593 }
	rest := bytes
	for ; len(rest) >= 4; rest = rest[4:] {
		sum = bits.RotateLeft32(sum^scrambled(encoding.LittleEndian.Uint32(rest)), 13)*5 + 0xe6546b64
	}
	var last [4]byte
	copy(last[:], rest)
	sum ^= scrambled(encoding.LittleEndian.Uint32(last[:])) ^ uint32(len(bytes))
	sum = (sum ^ sum>>16) * 0x85ebca6b
	sum = (sum ^ sum>>13) * 0xc2b2ae35
	return sum ^ sum>>16
}
