package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// terminal reports whether w is a terminal.
func terminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// confirm prompts before an irreversible action. Without a terminal it requires --yes.
func (a *app) confirm(ctx context.Context, yes bool, what string) error {
	if yes {
		return nil
	}
	what = visible(what)
	if !terminal(a.in) {
		return usage(what + " needs --yes: standard input is not a terminal")
	}
	fmt.Fprintf(a.err, "%s. Continue? [y/N] ", what)
	switch answer, err := a.readLine(ctx); {
	case err != nil:
		return err
	case strings.EqualFold(answer, "y"), strings.EqualFold(answer, "yes"):
		return nil
	}
	return &failure{code: exitUsage, err: errNotConfirmed}
}

// readLine reads a line that the user types, until ctx ends.
func (a *app) readLine(ctx context.Context) (string, error) {
	line := make(chan string, 1)
	go func() { // ends with the process: a read of a terminal cannot be interrupted
		s, err := bufio.NewReader(a.in).ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			s = ""
		}
		line <- strings.TrimSpace(s)
	}()
	select {
	case s := <-line:
		return s, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
