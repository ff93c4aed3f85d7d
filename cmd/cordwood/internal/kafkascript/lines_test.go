package kafkascript

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func propertyFlags(properties string) string {
	return strings.Join(append([]string{""}, strings.Fields(properties)...), " --property ")
}

func producerWith(t testing.TB, properties string) *Producer {
	return mustParse(t, "kafka-console-producer --bootstrap-server b:1 --topic t"+propertyFlags(properties)).Producer
}

func formatterWith(t testing.TB, properties string) *Formatter {
	return &mustParse(t, "kafka-console-consumer --bootstrap-server b:1 --topic t"+propertyFlags(properties)).Consumer.Formatter
}

// reformat returns the formatted records of the input, followed by the error that ended it.
func reformat(t *testing.T, p *Producer, f *Formatter, in io.Reader) string {
	var text strings.Builder
	for r, err := range p.Records(in) {
		if err != nil {
			return text.String() + err.Error()
		}
		line, err := f.Format(r)
		require.NoError(t, err)
		text.WriteString(line)
	}
	return text.String()
}

func TestRecordsOfLines(t *testing.T) {
	f := formatterWith(t, "print.headers=true print.key=true key.separator=| null.literal=nil line.separator=;")
	for _, c := range []struct{ properties, in, want string }{
		{"", "", ""},
		{"", "a\n\nb", "-|nil|a;-|nil|;-|nil|b;"},
		{"", "\ufeffa\r\nb\r\r\n\ufeffc\r", "-|nil|a;-|nil|b;-|nil|;-|nil|\ufeffc;"},
		{"", "caf\xe9 \n", "-|nil|caf\xe9 ;"},
		{"", "\xff\xfea\x00\n\x00", "the input is UTF-16: convert it with iconv -f UTF-16 -t UTF-8"},
		{"parse.key=true", "k\tv\tw\n\t\n", "-|k|v\tw;-||;"},
		{"parse.key=true key.separator=:", "k:v\nx\nl:w\n", `-|k|v;line 2: no key separator ":" found`},
		{"parse.key=true key.separator=: ignore.error=true", "x\n", "-|nil|x;"},
		{"parse.key=true key.separator=:: null.marker=N", "N::v\nk::N\n", "-|nil|v;-|k|nil;"},
		{"parse.headers=true parse.key=true null.marker=N", "a:1,b:N,\tk\tv\nN\tk\tv\n", "a:1,b:nil|k|v;-|k|v;"},
		{"parse.headers=true", "a\tv\n", `line 1: no header key separator ":" found`},
		{"parse.headers=true", "v\n", `line 1: no headers delimiter "\t" found`},
		{"parse.headers=true ignore.error=true", "a\tv\nw\n", "a:nil|nil|v;-|nil|w;"},
	} {
		got := reformat(t, producerWith(t, c.properties), f, strings.NewReader(c.in))
		assert.Equal(t, c.want, strings.ReplaceAll(got, "NO_HEADERS", "-"), "%s %q", c.properties, c.in)
	}
}

func TestFormatter(t *testing.T) {
	r := &kgo.Record{Topic: "t", Partition: 2, Offset: 7, Timestamp: time.UnixMilli(1234), Value: []byte("\xff\xff\xff\xfe")}
	for properties, want := range map[string]string{
		"print.value=false":                         "",
		"value.deserializer=" + integerDeserializer: "-2\n",
		"print.value=false print.key=true print.headers=true print.offset=true print.partition=true " +
			"print.timestamp=TRUE": "CreateTime:1234\tPartition:2\tOffset:7\tNO_HEADERS\tnull\n",
	} {
		got, err := formatterWith(t, properties).Format(r)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
	_, err := formatterWith(t, "value.deserializer="+longDeserializer).Format(r)
	assert.EqualError(t, err, "t/2: the value at offset 7 has 4 bytes, which "+longDeserializer+" cannot read")
}

// Lines with keys come back as they were written, however the input is split into reads. Headers must only not panic.
func FuzzProducerInput(f *testing.F) {
	f.Add("k\tv\r\n\r\rx\n")
	f.Add("a:1,b\tk\tN")
	keys, headers := producerWith(f, "parse.key=true ignore.error=true"), producerWith(f, "parse.headers=true parse.key=true null.marker=N")
	formatter := formatterWith(f, "print.key=true null.literal=\x00none")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "\x00none") {
			t.Skip("it looks like a null key")
		}
		text = "x" + text // no byte order mark
		want := strings.TrimSuffix(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") + "\n"
		for _, in := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			require.Equal(t, want, strings.ReplaceAll(reformat(t, keys, formatter, in), "\x00none\t", ""))
		}
		reformat(t, headers, formatter, strings.NewReader(text))
	})
}
