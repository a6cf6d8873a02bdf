package meridian

import (
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

const (
	// callbackTurn is how long other callbacks wait for one. Quick ones never overlap, so programs with those need no locks between them.
	callbackTurn = 500 * time.Millisecond
	// callbackTimeMax is the time after which a callback counts as failed.
	callbackTimeMax = 10 * time.Second
)

// callbackState is that of the callbacks of one live value. The lock of its follower guards it.
type callbackState struct {
	// isDue says that they have not seen the value yet.
	isDue, isRunning bool
	// trouble lasts until they have succeeded.
	trouble error
}

// startCallbacks lets the callbacks run, if the value has changed. They get only the newest value, so a slow one causes no queue.
func (f *follower) startCallbacks() {
	f.mu.Lock()
	isNeeded := f.callbacks.isDue && !f.callbacks.isRunning
	f.callbacks.isRunning = f.callbacks.isRunning || isNeeded
	f.mu.Unlock()
	if isNeeded {
		f.client.start(f.runCallbacks)
	}
}

func (f *follower) runCallbacks() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.callbacks.isDue && f.client.ctx.Err() == nil {
		content := f.shown
		f.callbacks.isDue = false
		f.mu.Unlock()
		f.notifyInTurn(content)
		f.mu.Lock()
	}
	f.callbacks.isRunning = false
	f.settle()
}

func (f *follower) notifyInTurn(content contentID) {
	f.client.turn <- struct{}{}
	endTurn := sync.OnceFunc(func() { <-f.client.turn })
	defer endTurn()
	defer time.AfterFunc(callbackTurn, endTurn).Stop()
	// A timer that ends together with the callbacks must not replace their result.
	var result sync.Once
	slow := time.AfterFunc(callbackTimeMax, func() {
		result.Do(func() {
			f.log().Error("meridian: a callback does not return", "document", f.document.String(), "after", callbackTimeMax)
			f.finish(content, &Error{Code: CodeCallbackFailed, Message: fmt.Sprintf("a callback has not returned for %v", callbackTimeMax)})
		})
	})
	err := f.notify()
	slow.Stop()
	result.Do(func() {})
	f.finish(content, err)
}

// finish reports what the callbacks have made of a content.
func (f *follower) finish(content contentID, trouble error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	hasChanged := (trouble == nil) != (f.callbacks.trouble == nil)
	f.callbacks.trouble = trouble
	if f.report.use(content) || hasChanged {
		f.client.reports.changed()
	}
}

// settle reports the newest content, unless callbacks have yet to succeed with it. It needs the lock.
func (f *follower) settle() {
	if f.next == nil && !f.callbacks.isDue && !f.callbacks.isRunning && f.report.use(f.newest) {
		f.client.reports.changed()
	}
}

// guard calls a callback, and keeps its panic away from the others. The text of an error can contain a value, so the log has only its type.
func (c *Client) guard(subject string, call func() error) (trouble error) {
	defer func() {
		if panicked := recover(); panicked != nil {
			c.log().Error("meridian: a callback panicked", "of", subject, "type", fmt.Sprintf("%T", panicked), "stack", string(debug.Stack()))
			trouble = &Error{Code: CodeCallbackFailed, Message: "a callback panicked"}
		}
	}()
	if err := call(); err != nil {
		c.log().Error("meridian: a callback failed", "of", subject, "type", fmt.Sprintf("%T", err))
		return &Error{Code: CodeCallbackFailed, Message: "a callback returned an error", cause: err}
	}
	return nil
}
