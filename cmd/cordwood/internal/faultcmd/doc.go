// Package faultcmd holds the commands that start, break and measure clusters: torture, demo, dev, fault and bench.
// It is the only command package that may import integration/.
package faultcmd
