package admincmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	"cordwood/configs/textfile"
)

// maxTextBytes bounds a log or a listing while it is collected.
const maxTextBytes = 16 << 20

var (
	segmentName   = regexp.MustCompile(`^\d{20}\.`)
	errNotTextLog = errors.New("this is not a text log, and may hold records")
)

// readLogTail returns the end of a log file, or of stdin for "-". If the input does not end in time, as with journalctl -f, it returns what
// it has read along with an error.
func readLogTail(ctx context.Context, path string, stdin io.Reader) (text []byte, truncated bool, err error) {
	if segmentName.MatchString(filepath.Base(path)) {
		return nil, false, errNotTextLog
	}
	tail := &tailBuffer{}
	done := make(chan error, 1)
	go func() { done <- tail.readFrom(path, stdin) }() // may end only with the process: reading a pipe cannot be interrupted
	select {
	case err = <-done:
	case <-ctx.Done():
		err = fmt.Errorf("the rest of the input: %w", ctx.Err())
	}
	text, truncated = tail.lines()
	text, decodeErr := textfile.Decode(text)
	if decodeErr != nil || bytes.IndexByte(text, 0) >= 0 {
		return nil, false, errNotTextLog
	}
	return text, truncated, err
}

// tailBuffer keeps the last maxTextBytes of its input. Safe for concurrent use.
type tailBuffer struct {
	mu   sync.Mutex
	data []byte // more than maxTextBytes if anything was dropped
}

func (t *tailBuffer) readFrom(path string, in io.Reader) error {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		_, _ = f.Seek(-maxTextBytes-1, io.SeekEnd) // fails for a short file or a pipe, which is then read from its start
		in = f
	}
	_, err := io.Copy(t, in)
	return err
}

func (t *tailBuffer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.data = append(t.data, p...); len(t.data) > 2*maxTextBytes {
		t.data = slices.Delete(t.data, 0, len(t.data)-maxTextBytes-1)
	}
	return len(p), nil
}

func (t *tailBuffer) lines() (text []byte, truncated bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return bytes.Clone(lastLines(t.data, maxTextBytes)), len(t.data) > maxTextBytes
}

// lastLines returns the whole lines within the last limit bytes.
func lastLines(text []byte, limit int) []byte {
	if len(text) <= limit {
		return text
	}
	_, lines, _ := bytes.Cut(text[len(text)-limit-1:], []byte("\n"))
	return lines
}

const redacted = "[redacted]"

// redactions mask common forms of credentials. A pattern runs only on lines that contain one of its lower-case hints, because it is slow.
var redactions = []struct {
	hints   []string
	pattern *regexp.Regexp // its first group is kept
}{
	{[]string{"private key-----"}, regexp.MustCompile(`(-----BEGIN [A-Z ]*PRIVATE KEY-----).+`)},
	{[]string{"eyj"}, regexp.MustCompile(`()eyJ[\w-]+\.[\w-]+\.[\w-]*`)}, // JWT
	{[]string{"://"}, regexp.MustCompile(`(://)[^\s"]*@`)},
	{[]string{"://"}, regexp.MustCompile(`(://[^\s"?]*\?)[^\s"]+`)},
	{[]string{"authorization"}, regexp.MustCompile(`(?i)(authorization\W+(?:basic|bearer) )[\w.~+/=-]+`)},
	{[]string{"passw", "secret", "token"}, regexp.MustCompile(
		`(?i)((?:password|passwd|secret|token)(?:\s*=\s*|\\?"\s*:\s*))(?:\\".*?\\"|"(?:[^"\\]|\\.)*"|'[^']*'|[^\s"]+)`)},
}

// pemBody matches the end of a line of a PEM block, also behind a prefix that a logger has added.
var pemBody = regexp.MustCompile(`^\s?[A-Za-z0-9+/]{64}\n?$`)

// minRedactedPassword avoids masking a short password: it would match ordinary words, and their context would reveal it.
const minRedactedPassword = 8

// redactLog masks credentials, including the command's own password. Nodes log none, but a log file may hold any program's output.
func redactLog(text []byte, password string) []byte {
	if len(password) >= minRedactedPassword {
		text = bytes.ReplaceAll(text, []byte(password), []byte(redacted))
	}
	out := make([]byte, 0, len(text))
	afterBody := false // the last line of a PEM body is shorter, and has no pattern of its own
	for line := range bytes.Lines(text) {
		isBody := pemBody.Match(line[max(0, len(line)-66):])
		if isBody || afterBody && !bytes.Contains(line, []byte("-----END ")) {
			out, afterBody = append(out, redacted+"\n"...), isBody
			continue
		}
		afterBody = false
		lower := bytes.ToLower(line)
		for _, r := range redactions {
			if slices.ContainsFunc(r.hints, func(hint string) bool { return bytes.Contains(lower, []byte(hint)) }) {
				line = r.pattern.ReplaceAll(line, []byte("${1}"+redacted))
			}
		}
		out = append(out, line...)
	}
	return out
}
