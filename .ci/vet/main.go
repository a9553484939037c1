// Command vet is for the CI step lint, and runs the analyzers of go vet on packages that it type-checks from source.
// For another operating system, go vet would first compile every dependency, which takes minutes.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
