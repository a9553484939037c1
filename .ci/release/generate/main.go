//go:build manpages

// Command generate is for the release build, and is quorumshim with one more command: "man DIRECTORY" writes the man
// pages.
package main

import (
	"log"
	"os"

	"github.com/quorumwise/quorumwise/servershim/cmd/quorumshim/command"
)

func main() {
	if len(os.Args) != 3 || os.Args[1] != "man" {
		os.Exit(command.Run(os.Args[1:]))
	}
	if err := command.WriteManPages(os.Args[2]); err != nil {
		log.Fatal(err)
	}
}
