// Package rules evaluates the rules of flags, which members convert to a small subset of flagd's JSON logic.
//
// It has only the operators that members write, and converts no types: members guard every comparison themselves. Anything else is an
// error, after which the client asks a member.
package rules

import (
	"errors"
	"strings"
	"sync"
)

var errInexact = errors.New("a member could have another result")

// node evaluates an expression. The result is a JSON value, or an error.
type node func(attributes map[string]any) any

// Compiler prepares the flags of one version of the definitions. It is safe for concurrent use.
type Compiler struct {
	// Shared has the expressions to which flags refer.
	Shared map[string]any
	// Warn gets the path of an attribute that rules cannot use. It may be nil.
	Warn func(path, problem string)

	mu sync.Mutex
	// compiled has the shared expressions, because many flags can refer to one large segment.
	compiled map[string]node
	// isInShared prevents cycles. Members write no references in shared expressions.
	isInShared bool
}

// Compile returns a function from the attributes of a context to the variant; empty for the default one.
func (c *Compiler) Compile(targeting any) (func(attributes map[string]any) (string, error), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	root := c.compile(targeting)
	if root == nil {
		return nil, errInexact
	}
	return func(attributes map[string]any) (string, error) {
		result := root(attributes)
		variant, isVariant := result.(string)
		if !isVariant && result != nil {
			return "", errInexact
		}
		return variant, nil
	}, nil
}

// compile returns nil for an expression that members do not write.
func (c *Compiler) compile(expression any) node {
	switch call := expression.(type) {
	case nil, bool, float64, string:
		return func(map[string]any) any { return expression }
	case map[string]any:
		for operator, argument := range call {
			arguments, isList := argument.([]any)
			if !isList {
				arguments = []any{argument}
			}
			if len(call) == 1 && len(arguments) > 0 {
				return c.call(operator, arguments)
			}
		}
	}
	return nil
}

// call compiles the operators that prepare their constant arguments.
func (c *Compiler) call(operator string, arguments []any) node {
	name, isName := arguments[0].(string)
	values, hasList := arguments[len(arguments)-1].([]any)
	switch count := len(arguments); {
	case operator == "var" && count == 1 && isName:
		return c.variable(name)
	case operator == "passes" && count == 2 && isName:
		return c.passes(name, arguments[1])
	case operator == "and" && count == 2 && isGuardedSearch(arguments[0], arguments[1]):
		return c.compile(arguments[1])
	case operator == "!!" && count == 1 && operand(arguments[0], "var") == TargetingKey:
		return func(attributes map[string]any) any { return HasKey(attributes) }
	case operator == "$ref" && count == 1 && isName:
		return c.reference(name)
	case operator == "in" && count == 2 && hasList:
		return unary(c.compile(arguments[0]), isOneOf(values))
	case operator == "sem_ver" && count == 3:
		return unary(c.compile(arguments[0]), versionTest(arguments[1], arguments[2]))
	case operator == "fractional":
		return unary(c.compile(arguments[0]), fractional(arguments[1:]))
	}
	nodes := make([]node, len(arguments))
	for at, argument := range arguments {
		if nodes[at] = c.compile(argument); nodes[at] == nil {
			return nil
		}
	}
	return apply(operator, nodes)
}

// isGuardedSearch recognises the condition `contains`. Its guard is for other engines, and misses a list that begins with null.
func isGuardedSearch(guard, search any) bool {
	_, isSearch := operand(search, "in").(string)
	return isSearch && operand(guard, "or") != nil
}

// operand returns the first argument of an expression, or nil if it has another operator.
func operand(expression any, operator string) any {
	call, _ := expression.(map[string]any)
	if arguments, _ := call[operator].([]any); len(arguments) > 0 {
		return arguments[0]
	}
	return call[operator]
}

func apply(operator string, nodes []node) node {
	switch count := len(nodes); {
	case operator == "if":
		return choose(nodes)
	case operator == "and" || operator == "or":
		return firstThatIs(operator == "or", nodes)
	case operator == "cat":
		return concatenate(nodes)
	case count == 1 && (operator == "!" || operator == "!!"):
		wanted := operator == "!!"
		return unary(nodes[0], func(value any) any { return isTruthy(value) == wanted })
	case count == 2 && binaryOperators[operator] != nil:
		return binary(nodes[0], nodes[1], binaryOperators[operator])
	case count == 3 && strings.HasPrefix(operator, "<") && binaryOperators[operator] != nil:
		return firstThatIs(false, []node{apply(operator, nodes[:2]), apply(operator, nodes[1:])})
	}
	return nil
}

func (c *Compiler) reference(name string) node {
	expression, exists := c.Shared[name]
	if !exists || c.isInShared {
		return nil
	}
	if c.compiled == nil {
		c.compiled = map[string]node{}
	}
	if c.compiled[name] == nil {
		c.isInShared = true
		c.compiled[name] = c.compile(expression)
		c.isInShared = false
	}
	return c.compiled[name]
}
