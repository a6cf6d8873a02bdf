package meridian

import (
	"context"
	"iter"
	"net/http"
	"strconv"
	"time"
)

// KeyVersion is a write or a deletion of a key. The entry of a deletion has only the key and the revision.
type KeyVersion struct {
	Entry
	Deleted bool
	// Time is zero if it is not recorded.
	Time time.Time
	// Author is such as "user:ann"; empty if it is not recorded, or the caller lacks read_meta on the key.
	Author string
}

// KeyHistory has the versions of a key. It is not safe for concurrent use.
type KeyHistory struct {
	// CompactedRevision says that versions which were replaced up to it are gone; zero if the tenant was never compacted.
	CompactedRevision int64

	kv    KV
	key   string
	first historyPage
}

type historyPage struct {
	Versions []struct {
		Revision       int64  `json:"revision"`
		Deleted        bool   `json:"deleted"`
		Value          []byte `json:"value"`
		Version        int64  `json:"version"`
		CreateRevision int64  `json:"create_revision"`
		Lease          string `json:"lease"`
		UnixMs         int64  `json:"written_unix_ms"`
		Author         string `json:"author"`
	} `json:"versions"`
	Next      int64 `json:"next"`
	Compacted int64 `json:"compacted_revision"`
}

// History returns the versions and deletions of a key that were not compacted.
func (kv KV) History(ctx context.Context, key string) (*KeyHistory, error) {
	history := &KeyHistory{kv: kv, key: key}
	var err error
	if history.first, err = history.read(ctx, 0); err != nil {
		return nil, err
	}
	return history, nil
}

// Versions returns them, the newest first. Further pages are read when they are needed. An error is the last element.
func (h *KeyHistory) Versions(ctx context.Context) iter.Seq2[KeyVersion, error] {
	return func(yield func(KeyVersion, error) bool) {
		for page := h.first; ; {
			for _, found := range page.Versions {
				// The text is empty without a lease, which gives zero.
				lease, _ := strconv.ParseUint(found.Lease, 16, 64)
				entry := Entry{h.key, found.Value, found.Revision, found.CreateRevision, found.Version, int64(lease)}
				version := KeyVersion{Entry: entry, Deleted: found.Deleted, Author: found.Author}
				if found.UnixMs != 0 {
					version.Time = time.UnixMilli(found.UnixMs)
				}
				if !yield(version, nil) {
					return
				}
			}
			if page.Next == 0 {
				return
			}

			var err error
			if page, err = h.read(ctx, page.Next); err != nil {
				yield(KeyVersion{}, err)
				return
			}
		}
	}
}

// read returns a page of the versions before a revision.
func (h *KeyHistory) read(ctx context.Context, before int64) (page historyPage, err error) {
	call := jsonRequest(http.MethodPost, "/v1/keys/history", map[string]any{"key": []byte(h.key), "before": before})
	if err := h.kv.send(ctx, call, &page); err != nil {
		if asError(err).Code == "NO_SUCH_PATH" {
			message := "agents and older members do not serve the history of keys"
			err = &Error{Code: "UPGRADE_NEEDED", Message: message, Hint: "connect to a current member", Status: http.StatusNotFound}
		}
		return page, err
	}
	h.CompactedRevision = page.Compacted
	return page, nil
}
