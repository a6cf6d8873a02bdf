package main

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/open-feature/go-sdk/openfeature"

	meridianflags "git.example.com/meridian.git/client/go/openfeature"
)

func (c *command) domain() string { return c.Application + "/" + c.Environment + "/" + c.Cache }

// exposers has the provider of each domain, because OpenFeature's client has no call for exposures.
var exposers = map[string]*meridianflags.Provider{}

func (a *adapter) provider(c *command) (*openfeature.Client, error) {
	a.providing.Lock()
	defer a.providing.Unlock()
	if known := a.providers[c.domain()]; known != nil {
		return known, nil
	}
	exposers[c.domain()] = meridianflags.New(a.client.Config(c.Application, c.target()))
	err := openfeature.SetNamedProviderAndWait(c.domain(), exposers[c.domain()])
	a.providers[c.domain()] = openfeature.NewClient(c.domain())
	return a.providers[c.domain()], err
}

func (a *adapter) flag(c *command) (fields, error) {
	flags, err := a.provider(c)
	if err != nil {
		return nil, err
	}
	answer, err := evaluateCase(flags, c)
	if err == nil {
		answer["provider"] = strings.ToLower(string(flags.State()))
	}
	return answer, err
}

func (a *adapter) flags(c *command) (fields, error) {
	flags, err := a.provider(c)
	results := make([]fields, len(c.Cases))
	for at := 0; at < len(results) && err == nil; at++ {
		results[at], err = evaluateCase(flags, &c.Cases[at])
	}
	return fields{"results": results}, err
}

func evaluateCase(flags *openfeature.Client, c *command) (fields, error) {
	switch c.Type {
	case "boolean":
		return evaluate(c, flags.BooleanValueDetails)
	case "string":
		return evaluate(c, flags.StringValueDetails)
	case "number":
		return evaluate(c, flags.FloatValueDetails)
	}
	return evaluate(c, flags.ObjectValueDetails)
}

type evaluation[T any] = func(context.Context, string, T, openfeature.EvaluationContext, ...openfeature.Option) (openfeature.GenericEvaluationDetails[T], error)

func evaluate[T any](c *command, details evaluation[T]) (fields, error) {
	var fallback T
	if len(c.Default) > 0 {
		if err := json.Unmarshal(c.Default, &fallback); err != nil {
			return nil, err
		}
	}
	user, _ := c.Context["targetingKey"].(string)
	began := time.Now()
	// The error is in the details as well.
	found, _ := details(context.Background(), c.Name, fallback, openfeature.NewEvaluationContext(user, c.Context))
	answer := fields{"value": found.Value, "variant": nil, "reason": found.Reason, "error": nil, "seconds": time.Since(began).Seconds()}
	if found.Variant != "" {
		answer["variant"] = found.Variant
	}
	if found.ErrorCode != "" {
		answer["error"] = found.ErrorCode
	}
	return answer, nil
}
