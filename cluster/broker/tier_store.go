package broker

import (
	"os"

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
