package meridian

import (
	"context"
	"sync"
	"time"
)

// PutWithTTL writes a key that is deleted after ttl, in whole seconds, whether or not the client is
// still open. It returns the revision. Each call creates a lease; many keys can share one of [KV.Grant].
func (kv KV) PutWithTTL(ctx context.Context, key string, value []byte, ttl time.Duration) (int64, error) {
	lease, err := kv.grant(ctx, ttl)
	if err != nil {
		return 0, err
	}
	// After a failure the lease is left to expire, because the write may have been applied.
	return lease.Put(ctx, key, value)
}

// Grant creates a lease that is never renewed. It ends after ttl, in whole seconds, or with
// [Lease.Close]. Closing the client does not end it.
func (kv KV) Grant(ctx context.Context, ttl time.Duration) (*Lease, error) {
	began := time.Now()
	lease, err := kv.grant(ctx, ttl)
	if err != nil {
		return nil, err
	}

	expiry := time.AfterFunc(time.Until(began.Add(lease.ttl)), func() { close(lease.lost) })
	lease.cancel = sync.OnceFunc(func() {
		expiry.Stop()
		lease.revoke()
		close(lease.done)
	})
	return lease, nil
}
