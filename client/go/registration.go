package meridian

import (
	"bytes"
	"context"
	"time"
)

// Registration is a key that exists while the program runs.
type Registration struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// Register writes a key with a [Lease], and again with a new one whenever that is lost. The key is deleted when the registration or the
// client is closed, or ttl after the program has ended in another way.
func (kv KV) Register(ctx context.Context, key string, value []byte, ttl time.Duration) (*Registration, error) {
	value = bytes.Clone(value)
	write := func(ctx context.Context) (*Lease, error) {
		lease, err := kv.Lease(ctx, ttl)
		if err != nil {
			return nil, err
		}
		if _, err := lease.Put(ctx, key, value); err != nil {
			lease.Close()
			return nil, err
		}
		return lease, nil
	}
	lease, err := write(ctx)
	if err != nil {
		return nil, err
	}
	keeping, cancel := context.WithCancel(kv.client.ctx)
	registration := &Registration{cancel, make(chan struct{})}
	if !kv.client.start(func() { registration.keep(keeping, lease, write) }) {
		return nil, errClosed
	}
	return registration, nil
}

func (r *Registration) keep(ctx context.Context, lease *Lease, write func(context.Context) (*Lease, error)) {
	defer close(r.done)
	for {
		select {
		case <-ctx.Done():
			lease.Close()
			return
		case <-lease.Lost():
		}
		log := lease.kv.client.log()
		for failures := 0; ; failures++ {
			if !sleep(ctx, pauseAfter(failures)) {
				return
			}
			var err error
			if lease, err = write(ctx); err == nil {
				break
			} else if failures == 0 {
				log.Warn("meridian: a registration cannot be written again; the client keeps trying", "error", err)
			}
		}
	}
}

// Close deletes the key.
func (r *Registration) Close() {
	r.cancel()
	<-r.done
}
