package main

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// load makes many calls with the one client, each in a goroutine.
func (a *adapter) load(c *command) fields {
	var succeeded, failed atomic.Int64
	var failure atomic.Value
	call := func(number int) {
		answer, err := a.run(&c.Calls[number%len(c.Calls)])
		if err == nil && answer["error"] != nil {
			err = fmt.Errorf("the flag has the error %v", answer["error"])
		}
		if err == nil {
			succeeded.Add(1)
		} else if failed.Add(1) == 1 {
			failure.Store(err.Error())
		}
	}

	var calls sync.WaitGroup
	var next atomic.Int64
	began, delays := time.Now(), make([]float64, int(c.Rate*c.Seconds))
	for number := range c.Total {
		calls.Go(func() { call(number) })
	}
	for range c.AtOnce {
		calls.Go(func() {
			for time.Since(began) < seconds(c.Seconds) {
				call(int(next.Add(1) - 1))
			}
		})
	}
	for number := range delays {
		due := began.Add(seconds(float64(number) / c.Rate))
		time.Sleep(time.Until(due))
		calls.Go(func() {
			call(number)
			delays[number] = time.Since(due).Seconds()
		})
	}
	calls.Wait()

	answer := fields{"succeeded": succeeded.Load(), "failed": failed.Load(), "failure": failure.Load(), "seconds": time.Since(began).Seconds()}
	if c.Rate > 0 {
		answer["delays"] = delays
	}
	return answer
}
