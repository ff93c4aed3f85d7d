package kafkascript

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/configs/textfile"
)

// maxLineBytes bounds one line of input.
const maxLineBytes = 64 << 20

// lineFormat is the layout of an input line: headers, key and value, of which the first two are optional.
type lineFormat struct {
	parseKey, parseHeaders bool
	ignoreErrors           bool // a missing separator means that the part is absent

	keySeparator       string
	headersDelimiter   string // after the last header
	headersSeparator   *regexp.Regexp
	headerKeySeparator string
	nullMarker         *string
}

func newLineFormat(values map[string]string) (lineFormat, error) {
	p := &properties{kind: "reader", values: values}
	f := lineFormat{
		parseKey: p.enabled("parse.key"), parseHeaders: p.enabled("parse.headers"), ignoreErrors: p.enabled("ignore.error"),
		keySeparator:       p.text("key.separator", "\t"),
		headersDelimiter:   p.text("headers.delimiter", "\t"),
		headerKeySeparator: p.text("headers.key.separator", ":"),
	}
	separator := p.text("headers.separator", ",")
	if marker, found := p.lookup("null.marker"); found {
		f.nullMarker = &marker
	}
	err := p.finish()
	if err != nil {
		return f, err
	}
	if f.headersDelimiter == separator || f.headersDelimiter == f.headerKeySeparator || separator == f.headerKeySeparator {
		return f, errors.New("headers.delimiter, headers.separator and headers.key.separator must differ")
	}
	if f.isNull(f.keySeparator) || f.isNull(f.headersDelimiter) || f.isNull(separator) || f.isNull(f.headerKeySeparator) {
		return f, errors.New("null.marker must differ from every separator")
	}
	if f.headersSeparator, err = regexp.Compile(separator); err != nil {
		return f, fmt.Errorf("headers.separator: %w", err)
	}
	return f, nil
}

// Records yields a record for each line of in. It ends after the first error, which names the line.
func (producer *Producer) Records(in io.Reader) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		lines := scanLines(in)
		number := 1
		for ; lines.Scan(); number++ {
			line := lines.Bytes()
			if number == 1 {
				if bytes.HasPrefix(line, []byte("\xff\xfe")) || bytes.HasPrefix(line, []byte("\xfe\xff")) {
					yield(nil, errors.New("the input is UTF-16: convert it with iconv -f UTF-16 -t UTF-8"))
					return
				}
				line = textfile.TrimBOM(line)
			}
			r, err := producer.format.parse(string(line))
			if err != nil {
				yield(nil, fmt.Errorf("line %d: %w", number, err))
				return
			}
			r.Topic = producer.Topic
			if !yield(r, nil) {
				return
			}
		}
		if err := lines.Err(); err != nil {
			yield(nil, fmt.Errorf("line %d: %w", number, err))
		}
	}
}

// scanLines splits at LF, CRLF and CR, as Java does. A CR ends its line at once, without waiting for the next byte.
func scanLines(in io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxLineBytes)
	afterCR := false
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		rest := data
		if afterCR {
			rest = bytes.TrimPrefix(data, []byte("\n"))
		}
		if end := bytes.IndexAny(rest, "\r\n"); end >= 0 {
			afterCR = rest[end] == '\r'
			return len(data) - len(rest) + end + 1, rest[:end], nil
		}
		if atEOF && len(rest) > 0 {
			return len(data), rest, nil
		}
		return 0, nil, nil
	})
	return lines
}

func (f *lineFormat) parse(line string) (*kgo.Record, error) {
	r := &kgo.Record{}
	if f.parseHeaders {
		headers, rest, found := strings.Cut(line, f.headersDelimiter)
		if !found && !f.ignoreErrors {
			return nil, fmt.Errorf("no headers delimiter %q found", f.headersDelimiter)
		}
		if found {
			var err error
			if r.Headers, err = f.splitHeaders(headers); err != nil {
				return nil, err
			}
			line = rest
		}
	}
	if f.parseKey {
		key, rest, found := strings.Cut(line, f.keySeparator)
		if !found && !f.ignoreErrors {
			return nil, fmt.Errorf("no key separator %q found", f.keySeparator)
		}
		if found {
			r.Key, line = f.bytes(key), rest
		}
	}
	r.Value = f.bytes(line)
	return r, nil
}

func (f *lineFormat) splitHeaders(text string) ([]kgo.RecordHeader, error) {
	if f.isNull(text) {
		return nil, nil
	}
	pairs := f.headersSeparator.Split(text, -1)
	for text != "" && len(pairs) > 0 && pairs[len(pairs)-1] == "" { // Java's split drops trailing empty strings
		pairs = pairs[:len(pairs)-1]
	}
	var headers []kgo.RecordHeader
	for _, pair := range pairs {
		key, value, found := strings.Cut(pair, f.headerKeySeparator)
		switch {
		case !found && !f.ignoreErrors:
			return nil, fmt.Errorf("no header key separator %q found", f.headerKeySeparator)
		case !found:
			headers = append(headers, kgo.RecordHeader{Key: key})
		case f.isNull(key):
			return nil, errors.New("a header's key cannot be the null marker")
		default:
			headers = append(headers, kgo.RecordHeader{Key: key, Value: f.bytes(value)})
		}
	}
	return headers, nil
}

func (f *lineFormat) isNull(text string) bool { return f.nullMarker != nil && text == *f.nullMarker }

// bytes is nil only for the null marker: an empty value is no tombstone.
func (f *lineFormat) bytes(text string) []byte {
	if f.isNull(text) {
		return nil
	}
	return append([]byte{}, text...)
}
