package codec

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// flexibleConfigsVersion is the only version of DescribeConfigs whose strings have room for a length above MaxString.
const flexibleConfigsVersion = 4

// appendConfigs encodes a response of flexibleConfigsVersion as kmsg does, but with values of any length.
func appendConfigs(b []byte, resp *kmsg.DescribeConfigsResponse) []byte {
	b = kbin.AppendInt32(b, resp.ThrottleMillis)
	b = kbin.AppendCompactArrayLen(b, len(resp.Resources))
	for i := range resp.Resources {
		resource := &resp.Resources[i]
		b = kbin.AppendInt16(b, resource.ErrorCode)
		b = appendString(b, resource.ErrorMessage)
		b = kbin.AppendInt8(b, int8(resource.ResourceType))
		b = appendString(b, &resource.ResourceName)
		b = kbin.AppendCompactArrayLen(b, len(resource.Configs))
		for j := range resource.Configs {
			b = appendConfig(b, &resource.Configs[j])
		}
		b = appendTags(b, &resource.UnknownTags)
	}
	return appendTags(b, &resp.UnknownTags)
}

func appendConfig(b []byte, config *kmsg.DescribeConfigsResponseResourceConfig) []byte {
	b = appendString(b, &config.Name)
	b = appendString(b, config.Value)
	b = kbin.AppendBool(b, config.ReadOnly)
	b = kbin.AppendInt8(b, int8(config.Source))
	b = kbin.AppendBool(b, config.IsSensitive)
	b = kbin.AppendCompactArrayLen(b, len(config.ConfigSynonyms))
	for i := range config.ConfigSynonyms {
		synonym := &config.ConfigSynonyms[i]
		b = appendString(b, &synonym.Name)
		b = appendString(b, synonym.Value)
		b = kbin.AppendInt8(b, int8(synonym.Source))
		b = appendTags(b, &synonym.UnknownTags)
	}
	b = kbin.AppendInt8(b, int8(config.ConfigType))
	b = appendString(b, config.Documentation)
	return appendTags(b, &config.UnknownTags)
}

// appendString appends a compact nullable string of any length. Compact bytes have the same encoding, and kbin allows them to be longer.
func appendString(b []byte, s *string) []byte {
	if s == nil {
		return kbin.AppendCompactNullableString(b, nil)
	}
	return kbin.AppendCompactBytes(b, []byte(*s))
}

func appendTags(b []byte, tags *kmsg.Tags) []byte {
	return tags.AppendEach(kbin.AppendUvarint(b, uint32(tags.Len())))
}
