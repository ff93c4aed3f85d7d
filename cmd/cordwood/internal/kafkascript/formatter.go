package kafkascript

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The deserializers that need no JVM.
const (
	stringDeserializer  = "org.apache.kafka.common.serialization.StringDeserializer"
	integerDeserializer = "org.apache.kafka.common.serialization.IntegerDeserializer"
	longDeserializer    = "org.apache.kafka.common.serialization.LongDeserializer"
)

// Formatter prints records like Kafka's DefaultMessageFormatter.
type Formatter struct {
	timestamp, partition, offset, headers, key, value bool

	fieldSeparator, lineSeparator, headersSeparator string
	nullLiteral                                     string
	keyDeserializer, valueDeserializer              string
}

func (a *arguments) formatter() (Formatter, error) {
	// The class has moved between Kafka's packages.
	if class := a.value("formatter"); a.has("formatter") && !strings.HasSuffix("."+class, ".DefaultMessageFormatter") {
		return Formatter{}, fmt.Errorf("--formatter %s is not supported: use `cordwood consume -f FORMAT`, or `cordwood group describe` "+
			"for committed offsets", class)
	}
	values, err := a.pairs("property")
	if err != nil {
		return Formatter{}, err
	}
	for _, part := range []string{"key", "value"} {
		values[part+".deserializer"] = cmp.Or(values[part+".deserializer"], a.value(part+"-deserializer"), stringDeserializer)
	}
	p := &properties{kind: "formatter", values: values}
	f := Formatter{
		timestamp: p.enabled("print.timestamp"), partition: p.enabled("print.partition"), offset: p.enabled("print.offset"),
		headers: p.enabled("print.headers"), key: p.enabled("print.key"), value: !p.disabled("print.value"),
		fieldSeparator:    p.text("key.separator", "\t"),
		lineSeparator:     p.text("line.separator", "\n"),
		headersSeparator:  p.text("headers.separator", ","),
		nullLiteral:       p.text("null.literal", "null"),
		keyDeserializer:   p.choice("key.deserializer", stringDeserializer, integerDeserializer, longDeserializer),
		valueDeserializer: p.choice("value.deserializer", stringDeserializer, integerDeserializer, longDeserializer),
	}
	return f, p.finish()
}

// Format returns the line of a record, with its line separator.
func (f *Formatter) Format(r *kgo.Record) (string, error) {
	var fields []string
	if f.timestamp {
		kind := "CreateTime:"
		if r.Attrs.TimestampType() == 1 {
			kind = "LogAppendTime:"
		}
		fields = append(fields, fmt.Sprint(kind, r.Timestamp.UnixMilli()))
	}
	if f.partition {
		fields = append(fields, fmt.Sprint("Partition:", r.Partition))
	}
	if f.offset {
		fields = append(fields, fmt.Sprint("Offset:", r.Offset))
	}
	if f.headers {
		fields = append(fields, f.formatHeaders(r.Headers))
	}
	if f.key {
		key, err := f.deserialize(r.Key, f.keyDeserializer)
		if err != nil {
			return "", fmt.Errorf("%s/%d: the key at offset %d %w", r.Topic, r.Partition, r.Offset, err)
		}
		fields = append(fields, key)
	}
	if f.value {
		value, err := f.deserialize(r.Value, f.valueDeserializer)
		if err != nil {
			return "", fmt.Errorf("%s/%d: the value at offset %d %w", r.Topic, r.Partition, r.Offset, err)
		}
		fields = append(fields, value)
	}
	if len(fields) == 0 {
		return "", nil
	}
	return strings.Join(fields, f.fieldSeparator) + f.lineSeparator, nil
}

func (f *Formatter) formatHeaders(headers []kgo.RecordHeader) string {
	if len(headers) == 0 {
		return "NO_HEADERS"
	}
	pairs := make([]string, len(headers))
	for i, h := range headers {
		pairs[i] = h.Key + ":" + f.text(h.Value)
	}
	return strings.Join(pairs, f.headersSeparator)
}

func (f *Formatter) text(data []byte) string {
	if data == nil {
		return f.nullLiteral
	}
	return string(data)
}

func (f *Formatter) deserialize(data []byte, class string) (string, error) {
	switch {
	case data == nil || class == stringDeserializer:
		return f.text(data), nil
	case class == integerDeserializer && len(data) == 4:
		return strconv.Itoa(int(int32(binary.BigEndian.Uint32(data)))), nil
	case class == longDeserializer && len(data) == 8:
		return strconv.FormatInt(int64(binary.BigEndian.Uint64(data)), 10), nil
	}
	return "", fmt.Errorf("has %d bytes, which %s cannot read", len(data), class)
}
