package faultcmd

import (
	"context"
	"os/signal"
	"syscall"
)

// cancelOnHangup returns a context that SIGHUP cancels, except under nohup: subscribing to an ignored signal would enable it again.
func cancelOnHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}
