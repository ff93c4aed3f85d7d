package tier

import (
	"encoding/binary"
	"flag"
	"hash/crc32"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore"
	"cordwood/logstore/record"
)

var update = flag.Bool("update", false, "write testdata/manifest-1 again")

const sampleKey = "c/l/0/00000000000000000020-4-b.manifest"

var sampleManifest = &manifest{
	objects: []object{
		{name: "00000000000000000000-2-a.object", base: 0, end: 10, size: 900, dataBytes: 700, maxTimestamp: -1, retentionTime: 5},
		{name: "00000000000000000010-4-b.object", base: 10, end: 20, size: 800, dataBytes: 600, maxTimestamp: 7, retentionTime: 7},
	},
	epochs: []logstore.EpochStart{{Epoch: 0, Start: 0}, {Epoch: 2, Start: 5}, {Epoch: 4, Start: 15}},
}

func TestManifestOfFormat1StaysReadable(t *testing.T) {
	if *update {
		require.NoError(t, os.WriteFile("testdata/manifest-1", sampleManifest.encode(sampleKey), 0o600))
	}
	b, err := os.ReadFile("testdata/manifest-1")
	require.NoError(t, err)
	m, err := decodeManifest(b, sampleKey)
	require.NoError(t, err)
	require.Equal(t, sampleManifest, m)

	_, err = decodeManifest(b, "another/key")
	require.ErrorIs(t, err, errCorruptManifest)
	for i := range b {
		b[i] ^= 1
		_, err = decodeManifest(b, sampleKey)
		require.ErrorIs(t, err, errCorruptManifest, "byte %d", i)
		b[i] ^= 1
	}
}

func TestManifestKeepsTheEpochOfItsFirstObject(t *testing.T) {
	require.Equal(t, sampleManifest.epochs[1:], sampleManifest.withoutOldest(1).epochs)
}

func FuzzManifest(f *testing.F) {
	b := sampleManifest.encode(sampleKey)
	f.Add(b[:len(b)-manifestCRCSize])
	paged := *sampleManifest
	paged.pages = []string{newName(0, 0, pageKind)}
	b = paged.encode(sampleKey)
	f.Add(b[:len(b)-manifestCRCSize])
	f.Fuzz(func(t *testing.T, b []byte) {
		b = binary.BigEndian.AppendUint32(slices.Clone(b), crc32.Checksum(b, record.Castagnoli))
		if m, err := decodeManifest(b, sampleKey); err == nil {
			require.Equal(t, b, m.encode(sampleKey))
		}
	})
}

func FuzzIdentity(f *testing.F) {
	f.Add([]byte(`{"version":1,"storeId":"A"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		id, err := decodeIdentity(b)
		require.Equal(t, err == nil, id != "")
	})
}
