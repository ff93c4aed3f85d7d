package recordcmd

import (
	"fmt"
	"io"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// fileRecord returns the record whose value is all of --file.
func (o *ProduceOptions) fileRecord(stdin io.Reader) (*kgo.Record, error) {
	in := stdin
	if o.file != "-" {
		f, err := os.Open(o.file)
		if err != nil {
			return nil, cli.PathError(fmt.Errorf("--file: %w", err))
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	value, err := io.ReadAll(io.LimitReader(in, lineMax+1)) // never nil, so an empty file is no tombstone
	if err != nil {
		return nil, fmt.Errorf("--file: %w", err)
	}
	if len(value) > lineMax {
		return nil, cli.Usage(fmt.Sprintf("--file %s: it is larger than %s", o.file, client.Bytes(lineMax)))
	}
	r := o.record(0, o.id(0), value)
	if err := o.schemas.encode(r); err != nil {
		return nil, cli.Usage(fmt.Sprintf("--file %s: %v", o.file, err))
	}
	return r, nil
}
