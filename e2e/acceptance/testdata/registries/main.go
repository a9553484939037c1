// This program prints the names in the process-wide registries, one "registry name" on each line. The test adds a file
// that imports the packages in question.
package main

import (
	"database/sql"
	"flag"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"reflect"
	"runtime/pprof"
	_ "unsafe" // for go:linkname

	_ "go.uber.org/zap" // for go:linkname
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/resolver"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// gRPC and zap have no functions that list their registries. Only the keys of these maps are read.

//go:linkname balancers google.golang.org/grpc/balancer.m
var balancers map[string]balancer.Builder

//go:linkname resolvers google.golang.org/grpc/resolver.m
var resolvers map[string]resolver.Builder

//go:linkname codecs google.golang.org/grpc/encoding.registeredCodecs
var codecs map[string]encoding.CodecV2

//go:linkname compressors google.golang.org/grpc/encoding.registeredCompressor
var compressors map[string]encoding.Compressor

//go:linkname zapEncoders go.uber.org/zap._encoderNameToConstructor
var zapEncoders map[string]func()

//go:linkname zapSinks go.uber.org/zap._sinkRegistry
var zapSinks *struct {
	mutex     [2]uint32
	factories map[string]func()
}

func main() {
	// The name of each message, enum, service and extension begins with the package of its file.
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		fmt.Println("proto-file", file.Path())
		fmt.Println("proto-package", file.Package())
		return true
	})
	printNames("balancer", maps.Keys(balancers))
	printNames("resolver", maps.Keys(resolvers))
	printNames("codec", maps.Keys(codecs))
	printNames("compressor", maps.Keys(compressors))
	printNames("zap-encoder", maps.Keys(zapEncoders))
	printNames("zap-sink", maps.Keys(zapSinks.factories))
	printRoutes(reflect.ValueOf(http.DefaultServeMux).Elem().FieldByName("tree"))
	flag.VisitAll(func(f *flag.Flag) { fmt.Println("flag", f.Name) })
	for _, profile := range pprof.Profiles() {
		fmt.Println("profile", profile.Name())
	}
	for _, driver := range sql.Drivers() {
		fmt.Println("sql-driver", driver)
	}
}

func printNames(registry string, names iter.Seq[string]) {
	for name := range names {
		fmt.Println(registry, name)
	}
}

// printRoutes prints the patterns in a part of a ServeMux, which has no method that lists them.
func printRoutes(part reflect.Value) {
	switch part.Kind() {
	case reflect.Pointer:
		printRoutes(part.Elem())
	case reflect.Slice, reflect.Map:
		for _, element := range part.Seq2() {
			printRoutes(element)
		}
	case reflect.Struct:
		if part.Type().Name() == "pattern" {
			fmt.Println("route", part.FieldByName("str"))
			return
		}
		for i := range part.NumField() {
			printRoutes(part.Field(i))
		}
	}
}
