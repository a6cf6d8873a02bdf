package meridian

import "sync"

const (
	warningsMax = 100
	noKey       = "the context identifies no user; set `targetingKey`, in this spelling, to a text or an integer"
)

// mistakes logs the first problem of each flag and attribute. A caller that gets its default sees no error, so they would go unnoticed.
type mistakes struct {
	config Config

	mu     sync.RWMutex
	warned map[[2]string]bool
}

func newMistakes(config Config) *mistakes {
	return &mistakes{config: config, warned: map[[2]string]bool{}}
}

func (m *mistakes) ofFlag(name, problem string) { m.warn("flag", name, problem) }

func (m *mistakes) ofAttribute(path, problem string) { m.warn("attribute", path, problem) }

func (m *mistakes) warn(kind, name, problem string) {
	key := [2]string{kind, name}
	m.mu.RLock()
	isDue := m.isDue(key)
	m.mu.RUnlock()
	if !isDue {
		return
	}

	m.mu.Lock()
	if isDue = m.isDue(key); isDue {
		m.warned[key] = true
	}
	m.mu.Unlock()
	if isDue {
		m.config.client.log().Warn("meridian: "+kind+" "+name+": "+problem, "application", m.config.application)
	}
}

func (m *mistakes) isDue(key [2]string) bool { return !m.warned[key] && len(m.warned) < warningsMax }
