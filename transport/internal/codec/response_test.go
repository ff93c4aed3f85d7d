package codec

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func roundTrip[R kmsg.Response](t *testing.T, body, decoded R) R {
	t.Helper()
	encoded, err := AppendResponse([]byte("header"), body)
	require.NoError(t, err)
	rest, found := strings.CutPrefix(string(encoded), "header")
	require.True(t, found)
	decoded.SetVersion(body.GetVersion())
	require.NoError(t, decoded.ReadFrom([]byte(rest)))
	return decoded
}

func TestLongErrorMessageKeepsItsBeginningAndItsEnd(t *testing.T) {
	for _, version := range []int16{1, 7} {
		for _, prefix := range []string{"topic ", "topics "} { // one of them puts the cut inside a character
			message := prefix + strings.Repeat("é", MaxString) + " is too long"
			body := &kmsg.CreateTopicsResponse{Version: version, Topics: []kmsg.CreateTopicsResponseTopic{
				{Topic: "a", ErrorCode: 17, ErrorMessage: &message}, {Topic: "b", ErrorCode: 36, ErrorMessage: new("exists")},
			}}
			topics := roundTrip(t, body, new(kmsg.CreateTopicsResponse)).Topics
			require.Regexp(t, `^`+prefix+`é+\.\.\.é+ is too long$`, *topics[0].ErrorMessage)
			require.True(t, utf8.ValidString(*topics[0].ErrorMessage))
			require.Equal(t, "exists", *topics[1].ErrorMessage)
		}
	}
	longest := strings.Repeat("x", MaxString)
	require.Equal(t, longest, ShortenMessage(longest))
	require.Len(t, ShortenMessage(longest+"x"), MaxString)
}

// configsWith sets every field, so that one that appendConfigs forgets or misplaces shows.
func configsWith(value string) *kmsg.DescribeConfigsResponse {
	synonym := kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{Name: "synonym", Value: &value, Source: 2}
	synonym.UnknownTags.Set(1, []byte("of the synonym"))
	config := kmsg.DescribeConfigsResponseResourceConfig{
		Name: "list", Value: &value, ReadOnly: true, Source: 3, ConfigType: 7, Documentation: new("text"),
		ConfigSynonyms: []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{synonym},
	}
	config.UnknownTags.Set(2, []byte("of the config"))
	resource := kmsg.DescribeConfigsResponseResource{
		ErrorCode: 5, ErrorMessage: new(""), ResourceType: 4, ResourceName: "orders",
		Configs: []kmsg.DescribeConfigsResponseResourceConfig{config, {Name: "secret", IsSensitive: true}},
	}
	resource.UnknownTags.Set(3, []byte("of the resource"))
	resp := &kmsg.DescribeConfigsResponse{
		Version: flexibleConfigsVersion, ThrottleMillis: 6, Resources: []kmsg.DescribeConfigsResponseResource{resource, {}},
	}
	resp.UnknownTags.Set(4, []byte("of the response"))
	return resp
}

func TestConfigsAreEncodedAsByKmsg(t *testing.T) {
	resp := configsWith("0:1")
	require.EqualValues(t, flexibleConfigsVersion, resp.MaxVersion(), "appendConfigs must learn the new version")
	require.Equal(t, resp.AppendTo(nil), appendConfigs(nil, resp))
}

func TestLongValueOfAConfigIsSentWhole(t *testing.T) {
	value := strings.Repeat("0:1,", MaxString)
	config := roundTrip(t, configsWith(value), new(kmsg.DescribeConfigsResponse)).Resources[0].Configs[0]
	require.Equal(t, value, *config.Value)
	require.Equal(t, value, *config.ConfigSynonyms[0].Value)
}

func TestDataThatDoesNotFitIsAnError(t *testing.T) {
	resp := configsWith(strings.Repeat("x", MaxString+1))
	resp.Version = 3
	_, err := AppendResponse([]byte{}, resp)
	require.EqualError(t, err, "DescribeConfigs of version 3 has a string of 32768 bytes, limit 32767")
}
