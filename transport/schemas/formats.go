package schemas

import (
	"context"
	"errors"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"cordwood/transport/schemas/internal/avrojson"
)

func textsOf(parts []source) (texts []string) {
	for _, p := range parts {
		texts = append(texts, p.text)
	}
	return texts
}

// decodeFunc turns the payload of a record into JSON.
type decodeFunc func(payload []byte) ([]byte, error)

// avroDecoders returns a decoder for each form of logical types.
func avroDecoders(parts []source) (raw, readable decodeFunc, err error) {
	t, s, err := avrojson.Parse(textsOf(parts))
	if err != nil {
		return nil, nil, err
	}
	return rawAvroDecoder(s), t.Readable, nil
}

func rawAvroDecoder(s *avro.Schema) decodeFunc {
	if string(s.Canonical()) == `"bytes"` { // serializers write top-level bytes without Avro's length prefix
		return func(b []byte) ([]byte, error) { return s.EncodeJSON(b) }
	}
	return func(b []byte) ([]byte, error) {
		var v any
		rest, err := s.Decode(b, &v)
		if err != nil {
			return nil, err
		}
		if len(rest) > 0 {
			return nil, errMismatch
		}
		return s.EncodeJSON(v)
	}
}

// rootFile is the file name given to a record's own schema. The NUL prevents collisions with imports.
const rootFile = "record.proto\x00"

const depthMax = 32 // of nested messages

func compileProtobuf(ctx context.Context, parts []source) (linker.File, error) {
	texts := map[string]string{}
	for _, p := range parts {
		name := p.name
		if name == "" {
			name = rootFile
		}
		texts[name] = p.text
	}
	resolve := func(path string) (protocompile.SearchResult, error) {
		if text, ok := texts[path]; ok {
			return ProtobufSource(path, text)
		}
		return BuiltinImport(path)
	}
	compiler := protocompile.Compiler{MaxParallelism: 1, Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(resolve))}
	files, err := compiler.Compile(ctx, rootFile)
	if err != nil {
		return nil, err
	}
	return files[0], nil
}

func protobufDecoder(ctx context.Context, parts []source) (decodeFunc, error) {
	file, err := compileProtobuf(ctx, parts)
	if err != nil {
		return nil, err
	}
	types := typeResolver{linker.ResolverFromFile(file)}
	return func(b []byte) ([]byte, error) {
		path, rest, err := (&sr.ConfluentHeader{}).DecodeIndex(b, depthMax)
		if err != nil {
			return nil, err
		}
		message, err := messageAt(file.Messages(), path)
		if err != nil {
			return nil, err
		}
		m := dynamicpb.NewMessage(message)
		if err := proto.Unmarshal(rest, m); err != nil {
			return nil, err
		}
		return protojson.MarshalOptions{EmitDefaultValues: true, Resolver: types}.Marshal(m)
	}, nil
}

// typeResolver finds the type of a google.protobuf.Any in the schema and its imports, or among the well-known types.
type typeResolver struct{ linker.Resolver }

// FindMessageByURL implements protoregistry.MessageTypeResolver.
func (r typeResolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if t, err := r.Resolver.FindMessageByURL(url); err == nil {
		return t, nil
	}
	return protoregistry.GlobalTypes.FindMessageByURL(url)
}

// messageAt resolves message indexes: 1, 0 is the first message nested in the second.
func messageAt(in protoreflect.MessageDescriptors, path []int) (found protoreflect.MessageDescriptor, err error) {
	for _, i := range path {
		if i < 0 || i >= in.Len() {
			return nil, errors.New("message index out of range")
		}
		found = declaredMessage(in, i)
		in = found.Messages()
	}
	if found == nil {
		return nil, errors.New("the record has no message index")
	}
	return found, nil
}

// declaredMessage counts messages as Confluent's Java serializer does, without the entry types generated for map fields. An index beyond
// those comes from a serializer that counts them.
func declaredMessage(in protoreflect.MessageDescriptors, index int) protoreflect.MessageDescriptor {
	declared := 0
	for i := range in.Len() {
		if m := in.Get(i); !m.IsMapEntry() {
			if declared == index {
				return m
			}
			declared++
		}
	}
	return in.Get(index)
}
