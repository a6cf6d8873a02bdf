package meridian

import (
	"context"
	"sync"
	"time"
)

const (
	// retryShare is what each first attempt adds to the budget.
	retryShare = 0.2
	// retriesPerSecond are added regardless of the load.
	retriesPerSecond = 20
	// retriesMax lets all calls in flight move to another member at once.
	retriesMax = multiplexedCallsMax

	budgetCheckInterval = 10 * time.Millisecond
)

// retryBudget is a token bucket for repeated attempts, so that a stall cannot multiply the load.
type retryBudget struct {
	// turn is full while a call takes a token. The other calls queue behind it.
	turn chan struct{}

	mu       sync.Mutex
	tokens   float64
	refilled time.Time
}

func newRetryBudget() *retryBudget {
	return &retryBudget{turn: make(chan struct{}, 1), tokens: retriesMax, refilled: time.Now()}
}

// deposit records a first attempt.
func (b *retryBudget) deposit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tokens = min(b.tokens+retryShare, retriesMax)
}

// withdraw waits for a token. It returns false if the context ends first.
func (b *retryBudget) withdraw(ctx context.Context) bool {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return false
	}

	for ctx.Err() == nil {
		if b.take() {
			return true
		}
		sleep(ctx, budgetCheckInterval)
	}
	return false
}

func (b *retryBudget) take() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.tokens = min(b.tokens+now.Sub(b.refilled).Seconds()*retriesPerSecond, retriesMax)
	b.refilled = now
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}
