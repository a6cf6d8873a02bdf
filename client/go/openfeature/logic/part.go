package logic

import (
	"sync"
	"sync/atomic"

	"github.com/diegoholiveira/jsonlogic/v3"
)

// Plans and countries have few and short values. For attributes with more, only the first ones are remembered.
const rememberedMax, rememberedBytesMax = 512, 64

// part is a condition or a result. The engine interprets it on every call, so a part that reads one text remembers its results.
type part struct {
	expression any
	paths      []string
	results    sync.Map
	count      atomic.Int32
}

func (p *part) evaluate(attributes map[string]any) (any, error) {
	if _, isCall := p.expression.(map[string]any); !isCall {
		return p.expression, nil
	}
	var text string
	isRemembered := false
	if len(p.paths) == 1 && p.paths[0] != "targetingKey" && p.paths[0] != timePath {
		text, isRemembered = attributes[p.paths[0]].(string)
	}
	if isRemembered {
		if result, isKnown := p.results.Load(text); isKnown {
			return result, nil
		}
	}
	data := make(map[string]any, len(p.paths))
	for at, path := range p.paths {
		value, err := attribute(attributes, path)
		if err != nil {
			return nil, err
		}
		data[slot(at)] = value
	}
	result, err := jsonlogic.ApplyInterface(p.expression, data)
	if isRemembered && err == nil && len(text) <= rememberedBytesMax && p.count.Load() < rememberedMax {
		p.count.Add(1)
		p.results.Store(text, result)
	}
	return result, err
}
