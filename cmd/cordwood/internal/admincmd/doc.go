// Package admincmd holds the commands that inspect and change a running cluster, with files named by noun: topic, partition, group,
// node, cluster, acl, health and others.
package admincmd
