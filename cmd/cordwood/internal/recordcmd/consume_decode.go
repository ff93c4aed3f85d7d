package recordcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/schemas"
)

// Serializers can put the schema id into these headers, instead of before the payload.
const (
	keySchemaHeader   = "__key_schema_id"
	valueSchemaHeader = "__value_schema_id"
)

// Values of --logical-types.
const (
	LogicalTypesRaw      = "raw"
	LogicalTypesReadable = "readable"
)

func checkLogicalTypes(flags *pflag.FlagSet, form string) error {
	if flags.Changed("logical-types") && form != LogicalTypesRaw && form != LogicalTypesReadable {
		return cli.Usage(fmt.Sprintf("--logical-types %s: write raw or readable", form))
	}
	return nil
}

// decodingWriter returns a writer that replaces keys and values in Confluent's wire format with JSON. Others stay as they are.
func decodingWriter(ctx context.Context, a *cli.App, o *consumeOptions, write func(*kgo.Record) error) (func(*kgo.Record) error, error) {
	address, transport, err := o.registry.Open(ctx, a)
	if err != nil {
		return nil, err
	}
	registry, err := schemas.Open(address.String(), schemas.Options{Transport: transport})
	if err != nil {
		return nil, err
	}
	toJSON := registry.JSON
	if o.logicalTypes == LogicalTypesReadable {
		toJSON = registry.ReadableJSON
	}
	warned := false
	decode := func(r *kgo.Record, header string, b []byte) []byte {
		framed := b
		for _, h := range r.Headers {
			if h.Key == header && b != nil { // serializers can put the schema id there
				framed = slices.Concat(h.Value, b)
			}
		}
		_, text, err := toJSON(ctx, framed)
		if err == nil {
			return text
		}
		if hasMagicByte := len(framed) > 0 && framed[0] <= 1; hasMagicByte && !warned {
			warned = true
			a.Note("warning: %s/%d at offset %d is printed undecoded, as later records may be: %v", r.Topic, r.Partition, r.Offset, err)
		}
		return b
	}
	return func(r *kgo.Record) error {
		decoded := *r
		decoded.Key, decoded.Value = decode(r, keySchemaHeader, r.Key), decode(r, valueSchemaHeader, r.Value)
		return write(&decoded)
	}, nil
}
