package meridian

import (
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"git.example.com/meridian.git/client/go/internal/rules"
)

// definitions are the flags as a member has compiled them for flagd's evaluators.
type definitions struct {
	// flags is nil before the first ones have arrived, and if the member is too old to compile them.
	flags map[string]*localFlag
	sum   [sha256.Size]byte
}

type wireFlag struct {
	State     string                     `json:"state"`
	Variants  map[string]json.RawMessage `json:"variants"`
	Default   string                     `json:"defaultVariant"`
	Targeting any                        `json:"targeting"`
	Metadata  map[string]any             `json:"metadata"`
}

// localFlag is prepared at its first evaluation, because a program uses only some of the flags.
type localFlag struct {
	// prepare returns nil if only a member can evaluate it.
	prepare  func() *preparedFlag
	readsKey bool
}

type preparedFlag struct {
	// rules is nil for a constant.
	rules Rules
	// results are by variant. The empty name has the result without a rule.
	results map[string]countedResult
}

type countedResult struct {
	Flag
	count *atomic.Uint64
}

func readDefinitions(body []byte, evaluator Evaluator, usage *usage, mistakes *mistakes) (*definitions, error) {
	var found struct {
		Flagd *struct {
			Flags    map[string]wireFlag `json:"flags"`
			Shared   map[string]any      `json:"$evaluators"`
			Metadata map[string]any      `json:"metadata"`
		} `json:"flagd"`
		// Extended has more flags, with an operator that only the client's own evaluator knows. Remote names them, too.
		Extended map[string]wireFlag                      `json:"extended"`
		Needs    map[string]struct{ Attributes []string } `json:"needs"`
		Remote   []string                                 `json:"remote"`
		// Disabled has the flags that are killed or disabled. For flagd, those with an `off` variant are constants.
		Disabled []string `json:"disabled"`
		Invalid  *string  `json:"invalid"`
	}
	if err := json.Unmarshal(body, &found); err != nil {
		return nil, invalidJSON(err)
	}
	if found.Invalid != nil {
		return nil, &InvalidDocument{Path: *found.Invalid, Reason: "the definitions are invalid; see `meridian flag check`", isPublic: true}
	}
	if found.Flagd == nil {
		return &definitions{sum: sha256.Sum256(body)}, nil
	}

	compiler := &rules.Compiler{Shared: found.Flagd.Shared, Warn: mistakes.ofAttribute}
	own := func(targeting any, _ map[string]any) (Rules, error) { return compiler.Compile(targeting) }
	if evaluator == nil {
		evaluator = own
	}

	flags := map[string]*localFlag{}
	for _, name := range found.Remote {
		flags[name] = &localFlag{prepare: func() *preparedFlag { return nil }}
	}
	add := func(name string, flag wireFlag, evaluator Evaluator) {
		readsKey := slices.Contains(found.Needs[name].Attributes, rules.TargetingKey)
		flags[name] = &localFlag{readsKey: readsKey, prepare: sync.OnceValue(func() *preparedFlag {
			var prepared preparedFlag
			if flag.Targeting != nil {
				var err error
				if prepared.rules, err = evaluator(flag.Targeting, found.Flagd.Shared); err != nil {
					return nil
				}
			}
			prepared.results = flag.results(name, slices.Contains(found.Disabled, name), found.Flagd.Metadata, usage)
			return &prepared
		})}
	}

	for name, flag := range found.Flagd.Flags {
		add(name, flag, evaluator)
	}
	for name, flag := range found.Extended {
		add(name, flag, own)
	}
	return &definitions{flags, sha256.Sum256(body)}, nil
}

func (f wireFlag) results(name string, isDisabled bool, common map[string]any, usage *usage) map[string]countedResult {
	metadata := map[string]any{}
	maps.Copy(metadata, common)
	maps.Copy(metadata, f.Metadata)
	result := func(variant, reason string) countedResult {
		flag := Flag{Value: flagValue(f.Variants[variant]), Variant: variant, Reason: reason, Metadata: metadata}
		return countedResult{flag, usage.counter(name, variant)}
	}
	switch {
	case f.State == "DISABLED":
		return map[string]countedResult{"": result("", "DISABLED")}
	case isDisabled:
		return map[string]countedResult{"": result(f.Default, "DISABLED")}
	case f.Targeting == nil && f.Default != "":
		return map[string]countedResult{"": result(f.Default, "STATIC")}
	}
	results := map[string]countedResult{}
	for variant := range f.Variants {
		results[variant] = result(variant, "TARGETING_MATCH")
	}
	results[""] = result(f.Default, "DEFAULT")
	return results
}

// flagValue keeps an integer exact. It returns nil for an empty text.
func flagValue(text json.RawMessage) (value any) {
	if integer, err := strconv.ParseInt(string(text), 10, 64); err == nil {
		return integer
	}
	_ = json.Unmarshal(text, &value)
	return value
}

// evaluate returns false if a member has to be asked.
func (f *localFlag) evaluate(attributes map[string]any) (countedResult, bool) {
	prepared, variant := f.prepare(), ""
	if prepared == nil {
		return countedResult{}, false
	}
	if prepared.rules != nil {
		var err error
		if variant, err = prepared.rules(attributes); err != nil {
			return countedResult{}, false
		}
	}
	result, exists := prepared.results[variant]
	return result, exists
}
