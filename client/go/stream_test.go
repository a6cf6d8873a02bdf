package meridian

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"
)

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(buffer []byte) (int, error) { return f(buffer) }

func TestTheTimerOfAnEarlierReadDoesNotEndAStream(t *testing.T) {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	s := &stream{members: &members{}, ctx: ctx, cancel: cancel, silence: time.Hour}
	s.timer = time.AfterFunc(time.Hour, s.expire)
	body := readerFunc(func(buffer []byte) (int, error) {
		s.expire()
		sleep(ctx, 2*lateData)
		return copy(buffer, "\n"), nil
	})
	s.opened = &opened{Response: &http.Response{Body: io.NopCloser(body)}}
	if _, err := s.Read(make([]byte, 1)); err != nil || ctx.Err() != nil {
		t.Fatalf("the stream has ended: %v, %v", err, context.Cause(ctx))
	}
}
