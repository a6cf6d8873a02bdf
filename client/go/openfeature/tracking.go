package meridianflags

import (
	"context"
	"log/slog"

	"github.com/open-feature/go-sdk/openfeature"
)

var _ openfeature.Tracker = (*Provider)(nil)

// Track tells experiments what a user has done. Events are sent in the background.
func (p *Provider) Track(_ context.Context, name string, user openfeature.EvaluationContext, details openfeature.TrackingEventDetails) {
	if flags, err := p.open(); err == nil {
		flags.Track(name, attributesOf(user), details.Value())
	} else {
		slog.Warn("meridian: an event for experiments is lost", "error", err)
	}
}

// Expose tells experiments that a user has seen the variant of a flag. OpenFeature has no call for this.
func (p *Provider) Expose(flag string, user openfeature.EvaluationContext) {
	if flags, err := p.open(); err == nil {
		flags.Expose(flag, attributesOf(user))
	} else {
		slog.Warn("meridian: an exposure is lost", "error", err)
	}
}

func attributesOf(user openfeature.EvaluationContext) map[string]any {
	// The map is a copy.
	attributes := user.Attributes()
	if key := user.TargetingKey(); key != "" {
		attributes[openfeature.TargetingKey] = key
	}
	return attributes
}
