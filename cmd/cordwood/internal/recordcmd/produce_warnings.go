package recordcmd

import (
	"bytes"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
)

// maxUnixSeconds is the year 2286 in seconds, and April 1970 in milliseconds.
const maxUnixSeconds = 10_000_000_000

// inputCheck warns, once of each kind, about input that is valid but probably not what the user meant.
type inputCheck struct {
	a     *cli.App
	lines bool // keys and values are text from the lines

	warnedOfTime, warnedOfCR bool
}

func (c *inputCheck) inspect(number int64, r *kgo.Record) {
	millis := r.Timestamp.UnixMilli()
	if !c.warnedOfTime && millis >= 0 && millis < maxUnixSeconds {
		c.warnedOfTime = true
		c.a.Note(`warning: record %d has the timestamp %s, so retention may delete it at once: "timestamp" counts milliseconds, not seconds`,
			number, r.Timestamp.UTC().Format(time.RFC3339))
	}
	hasCR := func(text []byte) bool { return bytes.IndexByte(text, '\r') >= 0 }
	if c.lines && !c.warnedOfCR && (hasCR(r.Key) || hasCR(r.Value)) {
		c.warnedOfCR = true
		c.a.Note(`warning: record %d contains a carriage return, and only LF or CRLF ends a line; convert CR line ends with tr '\r' '\n'`,
			number)
	}
}
