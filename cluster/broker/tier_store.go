package broker

import (
	"context"
	"os"

	"cordwood/cluster/internal/tier"
	"cordwood/configs"
	"cordwood/logstore/store"
)

// openTierStore makes no request. It never creates a missing directory, which may be a mount that has failed.
func openTierStore(cfg configs.Tier, pace store.Pace) (store.Store, error) {
	s3 := cfg.S3
	return store.Open(cfg.URL, store.Options{Timeout: cfg.Timeout.Std(), Pace: pace, S3: store.S3Options{
		Endpoint: s3.Endpoint, Region: s3.Region, CAFile: s3.CAFile, Auth: s3.Auth, CredentialsFile: s3.CredentialsFile,
		Addressing: s3.Addressing, Encryption: s3.Encryption, KMSKey: s3.KMSKey, Getenv: os.Getenv, ConfigPrefix: "tier.s3",
	}})
}

// StoredTopic is a tiered topic as an object store alone knows it.
type StoredTopic = tier.StoredTopic

// StoredTopics reads the topics in the store of a cluster that need not exist any more. undescribed explains the objects that belong to
// none of them.
func StoredTopics(ctx context.Context, s store.Store) (topics []*StoredTopic, undescribed []string, err error) {
	return tier.StoredTopics(ctx, s)
}

// IsStoreDamage reports whether an error of a StoredTopic means that an object is missing or corrupt.
func IsStoreDamage(err error) bool { return tier.Damaged(err) }
