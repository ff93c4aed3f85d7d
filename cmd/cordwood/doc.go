// Command cordwood is the whole product in one binary: serve runs a node, and the other commands talk to nodes.
//
// main.go turns signals into the end of a context and runs the command tree of root.go, or one of Kafka's scripts if the program has
// its name. The commands are below internal, in admincmd, recordcmd, servercmd, copycmd and faultcmd; internal/cli has what they share.
// Tests that run whole command lines are here.
//
// root.go applies conventions.go, completion_flags.go and help.go to the whole tree.
//
// The JSON of the views, the flags and the exit codes are contracts with scripts: add to them, never change them. The files in
// testdata hold them; go test -update rewrites them after a deliberate change.
//
// Requests and health rules belong in transport/client, which the console and tests share.
package main
