package dialect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzDecodeDiagnostics(f *testing.F) {
	f.Add(NodeSettings{Values: map[string]string{"node.id": "1"}, Certificates: []Certificate{{File: "node.pem", NotAfter: 7}}}.Encode())
	f.Add(NodeDebug{Log: "level=INFO\n", Error: "busy"}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if settings, err := DecodeNodeSettings(b); err == nil {
			again, err := DecodeNodeSettings(settings.Encode())
			require.NoError(t, err)
			require.Equal(t, settings.Encode(), again.Encode())
		}
		if debug, err := DecodeNodeDebug(b); err == nil {
			again, err := DecodeNodeDebug(debug.Encode())
			require.NoError(t, err)
			require.Equal(t, debug, again)
		}
	})
}
