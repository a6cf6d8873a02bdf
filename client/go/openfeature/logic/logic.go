// Package logic evaluates the rules of flags in the program, with the JSON logic engine that flagd uses.
//
//	flags, err := checkout.Flags(ctx, logic.Evaluator)
//
// It does not import flagd's own evaluator, which parses the rules again for each evaluation, and whose module requires those of Kubernetes
// and three clouds. So it adds flagd's four operators itself, under names that do not disturb other users of the engine.
package logic

import (
	"errors"
	"slices"
	"strconv"

	"github.com/diegoholiveira/jsonlogic/v3"

	meridian "git.example.com/meridian.git/client/go"
)

// errInexact lets a member evaluate the flag.
var errInexact = errors.New("the engine could have another result than a member")

// Evaluator is a [meridian.Evaluator].
func Evaluator(targeting any, shared map[string]any) (meridian.Rules, error) {
	addOperators()
	r := rewriter{shared: shared}
	rules := r.rewrite(targeting)
	if r.err != nil {
		return nil, r.err
	}
	// The engine visits all of an expression before it evaluates it, so each rule is one of its own.
	parts := []any{rules}
	if call, _ := rules.(map[string]any); call["if"] != nil {
		parts, _ = call["if"].([]any)
	}
	names := make([]string, len(r.paths))
	for at := range names {
		names[at] = slot(at)
	}
	return func(attributes map[string]any) (string, error) {
		data := make(map[string]any, len(names))
		for at, path := range r.paths {
			value, err := attribute(attributes, path)
			if err != nil {
				return "", err
			}
			data[names[at]] = value
		}
		return firstMatch(parts, data)
	}, nil
}

// firstMatch evaluates conditions and results in turn, as the arguments of `if`.
func firstMatch(parts []any, data map[string]any) (string, error) {
	for ; len(parts) > 1; parts = parts[2:] {
		holds, err := jsonlogic.ApplyInterface(parts[0], data)
		if err != nil {
			return "", err
		}
		if holds == true {
			return variant(parts[1], data)
		}
		if holds != false && holds != nil {
			return "", errInexact
		}
	}
	if len(parts) == 0 {
		return "", nil
	}
	return variant(parts[0], data)
}

func variant(result any, data map[string]any) (name string, err error) {
	if _, isCall := result.(map[string]any); isCall {
		result, err = jsonlogic.ApplyInterface(result, data)
	}
	name, isName := result.(string)
	if err == nil && !isName && result != nil {
		err = errInexact
	}
	return name, err
}

// rewriter resolves references, and replaces paths by names without dots: the engine finds attributes in another way than members.
type rewriter struct {
	shared map[string]any
	paths  []string
	err    error
}

func slot(at int) string { return "a" + strconv.Itoa(at) }

func (r *rewriter) rewrite(expression any) any {
	switch expression := expression.(type) {
	case []any:
		rewritten := make([]any, len(expression))
		for at, element := range expression {
			rewritten[at] = r.rewrite(element)
		}
		return rewritten
	case map[string]any:
		for operator, arguments := range expression {
			return r.call(operator, arguments)
		}
	}
	return expression
}

func (r *rewriter) call(operator string, arguments any) any {
	text, isText := arguments.(string)
	switch {
	case operator == "$ref" && r.shared[text] != nil:
		return r.rewrite(r.shared[text])
	case operator == "var" && isText:
		if !slices.Contains(r.paths, text) {
			r.paths = append(r.paths, text)
		}
		return map[string]any{"var": slot(slices.Index(r.paths, text))}
	case operator == "$ref" || operator == "var":
		r.err = errInexact
	case operators[operator] != nil:
		operator = operatorPrefix + operator
	}
	return map[string]any{operator: r.rewrite(arguments)}
}
