package main

import (
	"context"
	"time"

	"github.com/open-feature/go-sdk/openfeature"

	meridianflags "git.example.com/meridian.git/client/go/openfeature"
)

func (a *adapter) track(c *command) (fields, error) {
	provider := meridianflags.New(a.client.Config(c.Application, c.target()))
	if err := openfeature.SetNamedProviderAndWait("events", provider); err != nil {
		return nil, err
	}
	for _, key := range c.Users {
		user := openfeature.NewEvaluationContext(key, nil)
		provider.Expose(c.Flag, user)
		openfeature.NewClient("events").Track(context.Background(), c.Name, user, openfeature.NewTrackingEventDetails(c.Amount))
	}
	return nil, nil
}

func (a *adapter) flush() (fields, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return nil, a.client.Flush(ctx)
}
