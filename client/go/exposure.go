package meridian

import (
	"fmt"
	"sync"
	"sync/atomic"

	"git.example.com/meridian.git/client/go/internal/rules"
)

const defaultedMax = 10_000

// Expose tells experiments that a user has seen a flag, whatever its variant. Events are sent in the background.
func (f *Flags) Expose(flag string, attributes map[string]any) {
	event := map[string]any{"flag": flag}
	if variant, isKnown := f.servedVariant(flag, attributes); isKnown {
		event["variant"] = variant
	}
	f.tracking.add(event, attributes)
}

// servedVariant returns the variant that this program gets from a rule, unless only members know it.
func (f *Flags) servedVariant(name string, attributes map[string]any) (variant string, isKnown bool) {
	if f.defaulted.has(name, attributes) {
		return "", true
	}
	all := f.live.current.Load().value.flags
	flag, exists := all[name]
	if !exists {
		return "", all != nil
	}
	result, isExact := flag.evaluate(attributes)
	if result.Reason == "SPLIT" || result.Reason == "TARGETING_MATCH" {
		return result.Variant, isExact
	}
	return "", isExact
}

// defaulted has the users whose last evaluation of a flag has failed. The definitions may arrive before their exposure.
type defaulted struct {
	// byFlag has a *sync.Map of targeting keys for each flag, so that other flags stay fast.
	byFlag   sync.Map
	failures atomic.Int64
}

func (d *defaulted) note(flag string, attributes map[string]any, hasFailed bool) {
	if hasFailed {
		if d.failures.Add(1)%defaultedMax == 0 {
			d.byFlag.Range(func(name, _ any) bool { d.byFlag.Delete(name); return true })
		}
		users, _ := d.byFlag.LoadOrStore(flag, new(sync.Map))
		users.(*sync.Map).Store(userOf(attributes), true)
	} else if users := d.users(flag); users != nil {
		users.Delete(userOf(attributes))
	}
}

func (d *defaulted) has(flag string, attributes map[string]any) (isFound bool) {
	if users := d.users(flag); users != nil {
		_, isFound = users.Load(userOf(attributes))
	}
	return isFound
}

func (d *defaulted) users(flag string) *sync.Map {
	if d.failures.Load() == 0 {
		return nil
	}
	found, _ := d.byFlag.Load(flag)
	users, _ := found.(*sync.Map)
	return users
}

func userOf(attributes map[string]any) string {
	if !rules.HasKey(attributes) {
		return ""
	}
	return fmt.Sprint(attributes[rules.TargetingKey])
}
