//go:build acceptance

package client_test

func init() { runsExamples = true }
