package main

import (
	"context"
	"time"

	"github.com/open-feature/go-sdk/openfeature"
)

func (a *adapter) track(c *command) (fields, error) {
	flags, err := a.provider(c)
	if err != nil {
		return nil, err
	}
	for _, key := range c.Users {
		user := openfeature.NewEvaluationContext(key, nil)
		exposers[c.domain()].Expose(c.Flag, user)
		flags.Track(context.Background(), c.Name, user, openfeature.NewTrackingEventDetails(c.Amount))
	}
	return nil, nil
}

func (a *adapter) flush() (fields, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return nil, a.client.Flush(ctx)
}
