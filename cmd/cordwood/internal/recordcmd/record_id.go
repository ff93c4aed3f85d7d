package recordcmd

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// idHeader is the record header that holds a record's id.
const idHeader = "id"

// recordID is the id of a record: its header "id", else the first bytes of its value up to a space.
func recordID(r *kgo.Record) string {
	for _, h := range r.Headers {
		if h.Key == idHeader {
			return string(h.Value)
		}
	}
	value := r.Value
	if len(value) > 2*64 {
		value = value[:2*64] // longer than any id
	}
	id, _, _ := strings.Cut(string(value), " ")
	return id
}
