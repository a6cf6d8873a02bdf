package meridian

import (
	"context"
	"errors"
	"time"
)

// lastEventsTimeout ends before closeTimeout.
const lastEventsTimeout = 1800 * time.Millisecond

// Flush sends the events of experiments and the usage of flags now. It fails if they still wait for a member.
func (c *Client) Flush(ctx context.Context) error {
	var err error
	for key := range c.openFlags.Range {
		flags := key.(*Flags)
		err = errors.Join(err, flags.tracking.send(ctx), flags.usage.report(ctx))
	}
	return err
}

// startSending sends events and usage in the background, and a last time when ctx ends.
func (c *Client) startSending(ctx context.Context, flags *Flags) {
	c.openFlags.Store(flags, nil)
	c.start(func() {
		defer c.openFlags.Delete(flags)

		// After a failure, the next round sends the same.
		for reported := time.Now(); sleep(ctx, eventDelay); {
			_ = flags.tracking.send(ctx)
			if time.Since(reported) >= usageInterval {
				reported = time.Now()
				_ = flags.usage.report(ctx)
			}
		}

		ending, cancel := context.WithTimeout(context.Background(), lastEventsTimeout)
		defer cancel()
		flags.tracking.close(ending)
		_ = flags.usage.report(ending)
	})
}
