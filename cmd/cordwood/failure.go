package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/configs"
	"cordwood/transport/client"
)

// The exit codes are a contract with scripts: never change them.
const (
	exitDone          = 0
	exitOther         = 1
	exitUsage         = 2
	exitUnreachable   = 3
	exitNotFound      = 4
	exitExists        = 5
	exitUnauthorised  = 6
	exitRefused       = 7
	exitPartial       = 8
	exitConfig        = 9
	exitUnhealthy     = 10
	exitLost          = 20
	exitOutOfOrder    = 21
	exitInterrupted   = 130
	exitCodeUndecided = -1
)

var errNotConfirmed = errors.New("not confirmed: nothing was changed")

// failure is an error with its exit code and a hint.
type failure struct {
	code   int   // exitCodeUndecided: from err
	err    error // nil: the command has printed everything already
	hint   string
	kafka  string // name of a Kafka error, "" to take it from err
	silent bool   // print nothing, only exit with the code
}

func (f *failure) Error() string {
	if f.err == nil {
		return fmt.Sprintf("exit code %d", f.code)
	}
	return f.err.Error()
}

func (f *failure) Unwrap() error { return f.err }

func newFailure(code int, format string, args ...any) *failure {
	return &failure{code: code, err: fmt.Errorf(format, args...)}
}

// exit ends a command with an exit code once it has printed its result.
func exit(code int) error { return &failure{code: code, silent: true} }

func usage(text string) *failure { return &failure{code: exitUsage, err: errors.New(text)} }

// report prints an error and returns the exit code.
func (a *app) report(err error, interrupted bool) int {
	if err == nil {
		return exitDone
	}
	if code := commandExit(0); errors.As(err, &code) {
		return int(code)
	}
	if interrupted {
		return exitInterrupted
	}
	var f *failure
	if !errors.As(err, &f) {
		f = &failure{code: exitCodeUndecided, err: err}
	}
	if f.silent {
		return f.code
	}
	var invalid configs.ValidationErrors
	if errors.As(err, &invalid) {
		fmt.Fprintf(a.err, "%v\nerror: %s in the configuration\n", invalid, count(len(invalid), "validation error"))
		return exitConfig
	}
	code, hint := f.code, f.hint
	if code == exitCodeUndecided {
		code = codeOf(err)
	}
	name := f.kafka
	var ke *kerr.Error
	if name == "" && errors.As(err, &ke) {
		name = kafkaName(ke)
	}
	text := describe(err)
	for _, arg := range a.args { // a newline in a name is not one of the message's own
		text, hint = strings.ReplaceAll(text, arg, visible(arg)), strings.ReplaceAll(hint, arg, visible(arg))
	}
	if name != "" {
		text += "   [" + name + "]"
	}
	fmt.Fprintln(a.err, "error:", visibleLines(text))
	if hint == "" {
		hint = a.missingACLHint(ke)
	}
	if hint == "" {
		hint = hintFor(err, ke)
	}
	if hint != "" && !a.quiet {
		fmt.Fprintln(a.err, "hint: ", visibleLines(hint))
	}
	return code
}

// describe returns the text of an error. The explanation of a Kafka error replaces its name, which report adds in brackets.
func describe(err error) string {
	text := err.Error()
	var ke *kerr.Error
	if errors.As(err, &ke) {
		text = strings.ReplaceAll(text, ke.Error(), strings.TrimSuffix(ke.Description, "."))
	}
	if errors.Is(err, context.DeadlineExceeded) && ke == nil && !strings.Contains(text, "timed out") {
		text = "timed out: " + text
	}
	return text
}

// codeOf returns the exit code of an error that is not a *failure.
func codeOf(err error) int {
	var ke *kerr.Error
	var op *net.OpError
	var dns *net.DNSError
	var options *client.OptionError
	var unreachable *client.UnreachableError
	var leaderless *client.NoLeaderError
	var timedOut *deliveryTimeoutError
	var notBroker *client.NoBrokerError
	var security *client.SecurityError
	switch {
	case errors.As(err, &options):
		return exitUsage
	case errors.As(err, &security):
		return mismatches[security.Reason].exit
	case errors.As(err, &unreachable), errors.As(err, &leaderless), errors.As(err, &notBroker):
		return exitUnreachable
	case errors.As(err, &ke):
		if e, ok := errorNotes[kafkaName(ke)]; ok && e.exit != 0 {
			return e.exit
		}
		return exitOther
	case errors.Is(err, configs.ErrInvalid):
		return exitConfig
	case errors.Is(err, context.Canceled):
		return exitInterrupted
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &op), errors.As(err, &dns),
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, &timedOut),
		strings.Contains(err.Error(), "controller broker is not available"): // the library does not export this one
		return exitUnreachable
	}
	return exitOther
}

// mismatches maps TLS and SASL mismatches to exit codes and hints.
var mismatches = map[client.Mismatch]struct {
	exit int
	hint string
}{
	client.NoTLS:            {exitUnreachable, "omit --tls, --ca and --cert, or connect to a TLS listener"},
	client.NeedsTLS:         {exitUnreachable, "add --tls, and --ca FILE if the certificate is signed by a CA of your own"},
	client.UnknownCA:        {exitUnreachable, "--ca names the file with the CA that signed it"},
	client.OtherName:        {exitUnreachable, "connect to a name that the certificate has, or give the node one for this address"},
	client.Expired:          {exitUnreachable, "renew the certificate (listeners.NAME.tls.cert_file); check the clocks"},
	client.NeedsCertificate: {exitUnauthorised, "pass the client certificate with --cert and --key"},
	client.BadCertificate:   {exitUnauthorised, "it must be signed by a CA in the node's listeners.NAME.tls.client_ca_file"},
	client.NoLogin:          {exitUnauthorised, "omit --user, or connect to a SASL listener"},
	client.NeedsLogin:       {exitUnauthorised, "add --user NAME, or choose a profile that has one"},
	client.WrongPassword:    {exitUnauthorised, "a super user can set a new one: cordwood user password NAME"},
	client.OtherMechanism:   {exitUnauthorised, "--mechanism chooses another one"},
}

func hintFor(err error, ke *kerr.Error) string {
	var dns *net.DNSError
	var unreachable *client.UnreachableError
	var notBroker *client.NoBrokerError
	var noTopic *client.NoTopicError
	var noPartition *client.NoPartitionError
	var security *client.SecurityError
	switch {
	case errors.As(err, &security):
		return mismatches[security.Reason].hint
	case errors.As(err, &unreachable), errors.As(err, &notBroker):
		return "name a node with -b host:port"
	case errors.As(err, &noTopic):
		return "create it with cordwood topic create " + noTopic.Topic
	case errors.As(err, &noPartition):
		return "see cordwood topic describe " + noPartition.Topic
	case errors.As(err, &dns):
		return fmt.Sprintf("the nodes advertise the name %s, which does not resolve here; "+
			"connect through a listener that advertises a reachable address", dns.Name)
	case ke != nil && errorNotes[kafkaName(ke)].remedy != "":
		return errorNotes[kafkaName(ke)].remedy
	case ke != nil:
		return "cordwood errors " + kafkaName(ke)
	}
	return ""
}

// codeIn is the code of the Kafka error that err wraps, 0 if it wraps none.
func codeIn(err error) int16 {
	var ke *kerr.Error
	if errors.As(err, &ke) {
		return ke.Code
	}
	return 0
}

// pathError gives a path that does not exist the exit code of not found.
func pathError(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return &failure{code: exitNotFound, err: err}
	}
	return err
}

// result combines the failures among total items into one error: partial success, or the first error if all failed.
func (a *app) result(v view, noun string, total int, failed []error) (view, error) {
	switch {
	case len(failed) == 0:
		return v, nil
	case total == 1 && a.output != "json" && a.output != "yaml":
		return nil, failed[0]
	case len(failed) == total:
		return v, failed[0]
	}
	return v, newFailure(exitPartial, "%d of %s failed: %w", len(failed), count(total, noun), errors.Join(failed...))
}

// deliveryTimeoutError reports that no record was acknowledged within --delivery-timeout.
type deliveryTimeoutError struct {
	within time.Duration
	err    error // of the first record that failed
}

func (e *deliveryTimeoutError) Error() string {
	return fmt.Sprintf("no record was acknowledged for %s (--delivery-timeout): %v", e.within, e.err)
}

func (e *deliveryTimeoutError) Unwrap() error { return e.err }
