// Package loops repeats faults on real nodes under load, and checks what clients saw. It kills, restarts, cuts off, damages and
// reboots nodes.
//
// Most tests are a loop of rounds. A round starts writers, injects its fault, waits for a condition in the metadata of a node, and
// runs `cordwood verify` on what was acknowledged. The test then prints a table with a row for each round, and the seed that repeats it.
//
// The tests have the build tag integration and use the fixture in integration/internal/e2e. integration/README.md shows how to run
// them and how to add one.
package loops
