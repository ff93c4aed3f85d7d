package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"cordwood/cmd/cordwood/internal/kafkascript"
)

func main() { os.Exit(runMain()) }

// runMain cancels the command's context on SIGINT or SIGTERM; a second signal kills the process.
func runMain() int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go func() {
		<-ctx.Done()
		stop()
	}()
	return runAs(ctx, os.Args[0], os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
}

// runAs acts as one of Kafka's scripts if the program has its name, and as cordwood under any other name.
func runAs(ctx context.Context, program string, args []string, in io.Reader, out, errOut io.Writer) int {
	if name, found := kafkascript.Lookup(program); found {
		a := &app{in: in, out: out, err: errOut}
		return a.runScript(ctx, name, args)
	}
	return run(ctx, args, in, out, errOut)
}

// cancelOnHangup returns a context that SIGHUP cancels, except under nohup: subscribing to an ignored signal would enable it again.
func cancelOnHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// run executes one command line and returns its exit code.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	a := &app{in: in, out: out, err: errOut, environ: os.Environ()}
	root := newRoot(a)
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	return a.report(root.ExecuteContext(ctx), ctx.Err() != nil)
}
