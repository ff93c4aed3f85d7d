// Package recordcmd holds the commands that write and read records: produce, consume, verify and Kafka's scripts.
package recordcmd
