package meridian

import (
	"encoding/json"
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
)

// definitions are the flags as a member has compiled them for flagd's evaluators.
type definitions struct {
	// flags is nil before the first ones have arrived, and if the member is too old to compile them.
	flags map[string]*localFlag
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
	prepare func() *preparedFlag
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

func readDefinitions(body []byte, evaluator Evaluator, usage *usage) (*definitions, error) {
	var found struct {
		Flagd *struct {
			Flags    map[string]wireFlag `json:"flags"`
			Shared   map[string]any      `json:"$evaluators"`
			Metadata map[string]any      `json:"metadata"`
		} `json:"flagd"`
		Remote  []string `json:"remote"`
		Invalid *string  `json:"invalid"`
	}
	if err := json.Unmarshal(body, &found); err != nil {
		return nil, invalidJSON(err)
	}
	if found.Invalid != nil {
		return nil, &InvalidDocument{Path: *found.Invalid, Reason: "the definitions are invalid; see `meridian flag check`", isPublic: true}
	}
	if found.Flagd == nil {
		return &definitions{}, nil
	}
	flags := map[string]*localFlag{}
	for _, name := range found.Remote {
		flags[name] = &localFlag{prepare: func() *preparedFlag { return nil }}
	}
	for name, flag := range found.Flagd.Flags {
		flags[name] = &localFlag{prepare: sync.OnceValue(func() *preparedFlag {
			rules, isLocal := flag.rules(evaluator, found.Flagd.Shared)
			if !isLocal {
				return nil
			}
			return &preparedFlag{rules, flag.results(name, found.Flagd.Metadata, usage)}
		})}
	}
	return &definitions{flags}, nil
}

// rules returns nil for a constant, and false if the program cannot evaluate the flag.
func (f wireFlag) rules(evaluator Evaluator, shared map[string]any) (Rules, bool) {
	if f.Targeting == nil {
		return nil, true
	}
	// A rule for everybody, as at the end of a release, needs no evaluator.
	call, _ := f.Targeting.(map[string]any)
	if parts, _ := call["if"].([]any); len(parts) == 2 && parts[0] == true {
		if variant, isConstant := parts[1].(string); isConstant {
			return func(map[string]any) (string, error) { return variant, nil }, true
		}
	}
	if evaluator == nil {
		return nil, false
	}
	rules, err := evaluator(f.Targeting, shared)
	return rules, err == nil
}

func (f wireFlag) results(name string, common map[string]any, usage *usage) map[string]countedResult {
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
func (f *localFlag) evaluate(attributes map[string]any) (Flag, bool) {
	prepared, variant := f.prepare(), ""
	if prepared == nil {
		return Flag{}, false
	}
	if prepared.rules != nil {
		var err error
		if variant, err = prepared.rules(attributes); err != nil {
			return Flag{}, false
		}
	}
	result, exists := prepared.results[variant]
	if exists {
		result.count.Add(1)
	}
	return result.Flag, exists
}
