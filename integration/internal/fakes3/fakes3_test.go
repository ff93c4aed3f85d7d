package fakes3

import (
	"io/fs"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/store"
)

func TestEndpoint(t *testing.T) {
	ctx := t.Context()
	e, err := Listen(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.Close()) })
	s, err := store.Open("s3://"+bucket, store.Options{Timeout: time.Minute, S3: store.S3Options{
		Endpoint: "http://" + e.address, Region: "local", CredentialsFile: e.credentials, Getenv: func(string) string { return "" },
	}})
	require.NoError(t, err)
	read := func(position, size int64) string {
		data, err := s.GetRange(ctx, "a/b", position, size)
		require.NoError(t, err)
		return string(data)
	}

	require.NoError(t, s.Put(ctx, "a/b", []byte("data")))
	require.Equal(t, "ata", read(1, 10))
	require.Empty(t, read(4, 10))
	entries, err := s.List(ctx, "a")
	require.NoError(t, err)
	require.Equal(t, []store.Entry{{Key: "a/b", Size: 4, Modified: entries[0].Modified}}, entries)

	e.SetFault(Fault{Corrupt: 1})
	require.NotEqual(t, "data", read(0, 4))
	e.SetFault(Fault{Swapped: true})
	_, err = s.Get(ctx, "a/b", 4)
	require.ErrorIs(t, err, fs.ErrNotExist)
	e.SetFault(Fault{})
	require.Equal(t, "data", read(0, 4))

	require.NoError(t, s.Delete(ctx, "a/b"))
	_, err = s.Get(ctx, "a/b", 4)
	require.ErrorIs(t, err, fs.ErrNotExist)
}
