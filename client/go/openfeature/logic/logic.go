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

	meridian "git.example.com/meridian.git/client/go"
)

// errInexact lets a member evaluate the flag.
var errInexact = errors.New("the engine could have another result than a member")

// Evaluator is a [meridian.Evaluator].
func Evaluator(targeting any, shared map[string]any) (meridian.Rules, error) {
	addOperators()
	// Each rule is an expression of its own, so that it gets only its attributes, and can remember its results.
	expressions := []any{targeting}
	if call, _ := targeting.(map[string]any); call["if"] != nil {
		expressions, _ = call["if"].([]any)
	}
	var parts []*part
	for _, expression := range expressions {
		r := rewriter{shared: shared}
		rewritten := r.rewrite(expression)
		if r.err != nil {
			return nil, r.err
		}
		parts = append(parts, &part{expression: rewritten, paths: r.paths})
	}
	return func(attributes map[string]any) (string, error) {
		result, err := firstMatch(parts, attributes)
		name, isName := result.(string)
		if err == nil && !isName && result != nil {
			err = errInexact
		}
		return name, err
	}, nil
}

// firstMatch evaluates conditions and results in turn, as the arguments of `if`.
func firstMatch(parts []*part, attributes map[string]any) (any, error) {
	for ; len(parts) > 1; parts = parts[2:] {
		switch holds, err := parts[0].evaluate(attributes); {
		case err != nil:
			return nil, err
		case holds == true:
			return parts[1].evaluate(attributes)
		case holds != false && holds != nil:
			return nil, errInexact
		}
	}
	if len(parts) == 0 {
		return nil, nil
	}
	return parts[0].evaluate(attributes)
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
