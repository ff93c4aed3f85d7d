// Package codec finds fields in Kafka's messages, and encodes responses with long strings.
package codec

import (
	"fmt"
	"math"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MaxString is Kafka's limit on the length of a string. Flexible versions could carry longer strings, but they would overflow the int16
// length in records and older responses. kmsg encodes no message that has a longer one, and kbin omits such a string.
const MaxString = math.MaxInt16

// AppendResponse appends the encoded body to b, which must not be nil.
//
// No string of a request exceeds MaxString, but a node composes two kinds that can. An error message may quote a long name; it is shortened
// in body. A config's list may have grown by appending; it is data, so it is sent whole if the version allows that. Any other string that
// is too long is an error, because a shortened one would be misreported.
func AppendResponse(b []byte, body kmsg.Response) ([]byte, error) {
	if encoded := body.AppendTo(b); encoded != nil {
		return encoded, nil
	}
	messageFields.each(body, func(v reflect.Value) {
		if v.Len() > MaxString {
			v.SetString(ShortenMessage(v.String()))
		}
	})
	if encoded := body.AppendTo(b); encoded != nil {
		return encoded, nil
	}
	if configs, ok := body.(*kmsg.DescribeConfigsResponse); ok && configs.Version == flexibleConfigsVersion {
		return appendConfigs(b, configs), nil
	}
	return nil, TooLong(body)
}

// Message is a request or a response.
type Message interface {
	Key() int16
	GetVersion() int16
}

// TooLong explains why kmsg has not encoded a message.
func TooLong(body Message) error {
	return fmt.Errorf("%s of version %d has a string of %d bytes, limit %d",
		kmsg.NameForKey(body.Key()), body.GetVersion(), LongestString(body), MaxString)
}

// ShortenMessage fits an error message into MaxString. It removes the middle, because the cause stands before or after the quoted name.
func ShortenMessage(message string) string {
	if len(message) <= MaxString {
		return message
	}
	const gap = "..."
	const half = (MaxString - len(gap)) / 2
	head, tail := message[:half], message[len(message)-half:]
	return strings.ToValidUTF8(head, "") + gap + strings.ToValidUTF8(tail, "")
}
