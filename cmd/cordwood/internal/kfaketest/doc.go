// Package kfaketest makes franz-go's in-memory Kafka safe to use with transport/client in tests.
package kfaketest
