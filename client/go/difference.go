package meridian

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
)

// baseBytesMin is the size below which members never use a document as a base.
const baseBytesMin = 1024

// difference is a document in pieces: [start, length] of its base in bytes, or new bytes as Base64.
type difference struct {
	Pieces []json.RawMessage `json:"pieces"`
	SHA256 string            `json:"sha256"`
}

// differenceDecoder restores the documents that a feed receives as differences.
type differenceDecoder struct {
	// bases has the last text of each large document, exactly as it was sent.
	bases map[string][]byte
	// hasFailed makes the feed ask for whole documents from now on, because the cause may last.
	hasFailed bool
}

// resume keeps only the bases that a new stream names as known.
func (d *differenceDecoder) resume(documents []followedDocument) {
	kept := map[string][]byte{}
	for _, each := range documents {
		if name := each.document.String(); each.id != "" && d.bases[name] != nil {
			kept[name] = d.bases[name]
		}
	}
	d.bases = kept
}

// decode gives an event its whole content. It returns false if a difference does not fit.
func (d *differenceDecoder) decode(event *documentEvent) bool {
	name := event.Application + "/" + event.Document
	if event.Difference != nil {
		if event.Content = event.Difference.apply(d.bases[name]); event.Content == nil {
			d.bases, d.hasFailed = nil, true
			return false
		}
	}

	if d.hasFailed || event.Rollout != nil && event.Rollout.Prepare {
		return true
	}
	delete(d.bases, name)
	if len(event.Content) >= baseBytesMin && event.Application != "$secret" {
		d.bases[name] = event.Content
	}
	return true
}

// apply returns nil unless the result has the announced hash.
func (d *difference) apply(base []byte) []byte {
	text := make([]byte, 0, len(base))
	for _, piece := range d.Pieces {
		var part []byte
		var span [2]int
		if json.Unmarshal(piece, &span) == nil {
			start, length := span[0], span[1]
			if start < 0 || length < 0 || length > len(base)-start {
				return nil
			}
			part = base[start : start+length]
		} else if json.Unmarshal(piece, &part) != nil {
			return nil
		}
		if len(text)+len(part) > eventBytesMax {
			return nil
		}
		text = append(text, part...)
	}

	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:16]) != d.SHA256 {
		return nil
	}
	return text
}
