package meridian

import (
	"context"
	"errors"
	"time"
)

// Each answer extends the wait for the last events, so that a backlog is sent, but an outage delays the end only briefly.
const (
	lastBatchTimeout  = 1800 * time.Millisecond
	lastEventsTimeout = 30 * time.Second
)

// Flush sends the events of experiments and the usage of flags now. It fails if they still wait for a member.
func (c *Client) Flush(ctx context.Context) error {
	var err error
	for key := range c.openFlags.Range {
		flags := key.(*Flags)
		err = errors.Join(err, flags.tracking.send(ctx), flags.usage.report(ctx))
	}
	return err
}

// awaitLastEvents waits until all flags have sent their last events, or all tasks have ended.
func (c *Client) awaitLastEvents(tasksEnded <-chan struct{}) {
	limit := time.After(lastEventsTimeout)
	for _, ended := range c.openFlags.Range {
		select {
		case <-ended.(chan struct{}):
		case <-tasksEnded:
		case <-limit:
			return
		}
	}
}

// startSending sends events and usage in the background, and a last time when ctx ends.
func (c *Client) startSending(ctx context.Context, flags *Flags) {
	ended := make(chan struct{})
	c.openFlags.Store(flags, ended)
	c.start(func() {
		defer close(ended)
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
		silence := time.AfterFunc(lastBatchTimeout, cancel)
		defer silence.Stop()
		flags.tracking.close(ending, func() { silence.Reset(lastBatchTimeout) })
		_ = flags.usage.report(ending)
	})
}
