package console

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"cordwood/transport/client"
	"cordwood/transport/console/internal/search"
)

// Record is one record.
type Record struct {
	Partition int32       `json:"partition"`
	Offset    int64       `json:"offset"`
	Time      int64       `json:"time"` // milliseconds since 1970
	Key       Text        `json:"key"`
	Value     Text        `json:"value"`
	Headers   [][2]string `json:"headers"`
	Codec     string      `json:"codec"`

	Raw *rawRecord `json:"raw,omitempty"` // only in a search for whole records
}

// rawRecord is the bytes of a record, which JSON holds in base64. Null stays null.
type rawRecord struct {
	Key     []byte      `json:"key"`
	Value   []byte      `json:"value"`
	Headers [][2][]byte `json:"headers"`
}

// Text is a key or a value.
type Text struct {
	Kind string `json:"kind"` // json, text, binary or null
	From string `json:"from"` // schema format: avro, protobuf or json; empty: no schema
	Text string `json:"text"` // binary: in hexadecimal
	Size int    `json:"size"` // bytes before truncation
	Cut  bool   `json:"cut"`  // truncated
}

func textOf(b []byte, limit int) Text {
	t := Text{Kind: "null", Size: len(b)}
	if b == nil {
		return t
	}
	if !utf8.Valid(b) {
		shown := b[:min(len(b), limit/3)]
		return Text{Kind: "binary", Text: fmt.Sprintf("% x", shown), Size: len(b), Cut: len(shown) < len(b)}
	}
	t.Kind = "text"
	if s := strings.TrimSpace(string(b[:min(len(b), 64)])); s != "" && (s[0] == '{' || s[0] == '[') && json.Valid(b) {
		t.Kind = "json"
	}
	end := min(len(b), limit)
	for end < len(b) && end > 0 && !utf8.RuneStart(b[end]) {
		end--
	}
	t.Text, t.Cut = string(b[:end]), end < len(b)
	return t
}

// Confluent's serializers can write the schema id to these record headers instead of before the payload, in the same encoding.
const (
	keySchemaHeader   = "__key_schema_id"
	valueSchemaHeader = "__value_schema_id"
)

func lastHeader(headers [][2][]byte, name string) []byte {
	for _, h := range slices.Backward(headers) {
		if string(h[0]) == name {
			return h[1]
		}
	}
	return nil
}

var logicalTypesParam = param{"logicalTypes", "string", "form of Avro's decimals, dates, times and UUIDs: raw (default) or readable"}

// chooseLogicalTypes reads logicalTypesParam.
func (q *apiRequest) chooseLogicalTypes() error {
	form := q.param(logicalTypesParam.name)
	if form != "" && form != "raw" && form != "readable" {
		return badRequest(fmt.Sprintf("logicalTypes must be raw or readable, not %.40q", form))
	}
	q.readable = form == "readable"
	return nil
}

// decode returns a key or value as JSON if its schema is known, and unchanged otherwise. schemaID is from a record header and may be nil.
func (q *apiRequest) decode(schemaID, b []byte) (format string, text []byte) {
	if q.opt.Schemas == nil || b == nil {
		return "", b
	}
	framed := b
	if schemaID != nil {
		framed = slices.Concat(schemaID, b)
	}
	toJSON := q.opt.Schemas
	if q.readable && q.opt.ReadableSchemas != nil {
		toJSON = q.opt.ReadableSchemas
	}
	format, text, err := toJSON(q, framed)
	if err != nil {
		return "", b
	}
	return format, text
}

// render shows a key or a value, by its schema where one is known.
func (q *apiRequest) render(schemaID, b []byte, limit int) Text {
	format, text := q.decode(schemaID, b)
	t := textOf(text, limit)
	t.From, t.Size = format, len(b)
	return t
}

// record renders r. Its value is truncated to valueLimit bytes, and its key and each header to otherLimit.
func (q *apiRequest) record(r *client.Record, valueLimit, otherLimit int) Record {
	x := Record{Partition: r.Partition, Offset: r.Offset, Time: r.Time, Headers: [][2]string{}, Codec: r.Codec,
		Key:   q.render(lastHeader(r.Headers, keySchemaHeader), r.Key, otherLimit),
		Value: q.render(lastHeader(r.Headers, valueSchemaHeader), r.Value, valueLimit)}
	for _, h := range r.Headers {
		x.Headers = append(x.Headers, [2]string{string(h[0]), textOf(h[1], otherLimit).Text})
	}
	return x
}

// wholeRecord renders r for an export.
func (q *apiRequest) wholeRecord(r *client.Record) Record {
	x := q.record(r, math.MaxInt, math.MaxInt)
	x.Raw = &rawRecord{Key: r.Key, Value: r.Value, Headers: append([][2][]byte{}, r.Headers...)}
	return x
}

// matches applies a filter to the whole record, decoded as it is shown.
func (q *apiRequest) matches(f *search.Filter, r *client.Record) bool {
	_, key := q.decode(lastHeader(r.Headers, keySchemaHeader), r.Key)
	_, value := q.decode(lastHeader(r.Headers, valueSchemaHeader), r.Value)
	return f.Match(key, value, r.Headers)
}
