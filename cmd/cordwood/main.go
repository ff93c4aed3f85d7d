package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/kafkascript"
	"cordwood/cmd/cordwood/internal/recordcmd"
)

// version is set by -ldflags "-X main.version=v0.x.y+<commit>".
var version string

func main() {
	cli.LinkedVersion = version
	os.Exit(runMain())
}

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
		a := &cli.App{In: in, Out: out, Err: errOut}
		return recordcmd.RunScript(ctx, a, name, args)
	}
	return run(ctx, args, in, out, errOut)
}

// run executes one command line and returns its exit code.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	a := &cli.App{In: in, Out: out, Err: errOut, Environ: os.Environ()}
	root := newRoot(a)
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	return a.Report(root.ExecuteContext(ctx), ctx.Err() != nil)
}
